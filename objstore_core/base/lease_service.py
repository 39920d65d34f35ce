"""The etcd that grants the leases of automatic failover, as its sites know it."""

from __future__ import annotations

import base64
import zlib
from typing import NamedTuple, Self
from uuid import UUID

import orjson

from objstore_core.base.errors import InvalidArgument

# The site that is no cell. No cell's name has an underscore.
WITNESS = "_witness"
WITNESS_PORT = 9008
_TOKEN_PREFIX = "objstore-witness-1."
_MAX_TOKEN_BYTES = 4 << 10


class LeaseService(NamedTuple):
    id: str
    # In hex. The members' certificate authority derives from it.
    secret: str
    # The HOST:PORT at which each site's member talks to the others. Clients use the next port.
    members: dict[str, str]

    def token(self) -> str:
        """All that a witness needs."""
        packed = base64.urlsafe_b64encode(zlib.compress(orjson.dumps(list(self))))
        return _TOKEN_PREFIX + packed.decode().rstrip("=")

    @classmethod
    def from_token(cls, token: str) -> Self:
        packed = "".join(token.split()).strip("\"'").removeprefix(_TOKEN_PREFIX)
        try:
            unpacking = zlib.decompressobj()
            content = unpacking.decompress(
                base64.urlsafe_b64decode(packed + "=="), _MAX_TOKEN_BYTES
            )
            id_, secret, members = orjson.loads(content)
            found = cls(str(UUID(id_)), bytes.fromhex(secret).hex(), dict(members))
            if not unpacking.eof or not found.members[WITNESS].rpartition(":")[2].isdigit():
                raise ValueError(token)
        except ValueError, TypeError, KeyError, AttributeError, zlib.error:
            raise InvalidArgument(
                "This is not a whole token of `objstore namespace set --witness`."
            ) from None
        return found

    def client_address(self, site: str) -> str:
        host, _, port = self.members[site].rpartition(":")
        return f"{host}:{int(port) + 1}"
