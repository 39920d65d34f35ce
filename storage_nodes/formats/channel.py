"""The frames of a data channel. See docs/formats/node-protocol.md."""

import struct

PROTOCOL = "objstore-data/1"
# Version 2 adds STAT. It is announced in the response, because older nodes know one PROTOCOL only.
VERSION_2 = "Objstore-Channel: 2\r\n"
# A channel that creates, publishes and abandons files. Older nodes refuse it.
FILES_PROTOCOL = "objstore-files/1"
MAX_BYTES = 16 << 20
IDLE_S = 30
# While a drive has channels to spare, an idle one stays open for this long instead.
KEPT_OPEN_S = 3600

READ, READ_TRASHED, WRITE, WRITE_SYNC, STAT = range(5)
CREATE, PUBLISH, ABANDON = range(5, 8)
# Operation, length of the ticket, offset, length.
REQUEST = struct.Struct("<BHQI")
# The length of the bytes that follow; negated if they are an error.
RESPONSE = struct.Struct("<i")
