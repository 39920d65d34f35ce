"""The frames of a data channel. See docs/formats/node-protocol.md."""

import struct

PROTOCOL = "objstore-data/1"
MAX_BYTES = 16 << 20
IDLE_S = 30

READ, READ_TRASHED, WRITE, WRITE_SYNC = range(4)
# Operation, length of the ticket, offset, length.
REQUEST = struct.Struct("<BHQI")
# The length of the bytes that follow; negated if they are an error.
RESPONSE = struct.Struct("<i")
