"""NATS's NKey seeds and .creds files. nats-py would need two more packages to read them."""

from __future__ import annotations

import base64
import binascii
import re
from dataclasses import dataclass

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from objstore_core.base.errors import InvalidArgument

_SEED = re.compile(r"^\s*(SU[A-Z2-7]{56})\s*$", re.MULTILINE)
_JWT = re.compile(r"^\s*(eyJ[\w-]+\.[\w-]+\.[\w-]+)\s*$", re.MULTILINE | re.ASCII)
_USER_PREFIX = b"\xa0"  # U in base 32


@dataclass(frozen=True, repr=False)
class Credentials:
    """`jwt` is empty for a bare seed."""

    key: Ed25519PrivateKey
    jwt: str

    @property
    def public_key(self) -> str:
        raw = _USER_PREFIX + self.key.public_key().public_bytes_raw()
        return base64.b32encode(raw + _checksum(raw)).decode()

    def sign(self, nonce: str) -> bytes:
        """The answer to a server's challenge."""
        return base64.b64encode(self.key.sign(nonce.encode()))


def parse(text: str) -> Credentials:
    """Raises `InvalidArgument` unless the text has a user's seed on a line of its own."""
    seed, jwt = _SEED.search(text), _JWT.search(text)
    raw = base64.b32decode(f"{seed[1]}======") if seed else b""
    if raw[-2:] != _checksum(raw[:-2]):
        message = "The option credentials must hold a user's .creds file or NKey seed."
        raise InvalidArgument(message, field="credentials")
    return Credentials(Ed25519PrivateKey.from_private_bytes(raw[2:-2]), jwt[1] if jwt else "")


def _checksum(raw: bytes) -> bytes:
    return binascii.crc_hqx(raw, 0).to_bytes(2, "little")
