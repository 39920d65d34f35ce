"""Encrypts a key file for one node. See docs/formats/keys.md.

The exchange uses throw-away X25519 keys, so the key that is being replaced does not decrypt a
recording of it. That key only authenticates the two ends.
"""

from __future__ import annotations

import hmac
from collections.abc import Iterable
from contextlib import suppress

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from objstore_core.base.errors import CapabilityRefused

_PUBLIC_BYTES = 32
# Each derived key encrypts one message.
_NONCE = bytes(12)


class Recipient:
    """The node's half of one exchange."""

    def __init__(self) -> None:
        self._private = X25519PrivateKey.generate()
        self.public = self._private.public_key().public_bytes_raw()

    def open(self, envelope: bytes, known_keys: Iterable[bytes]) -> str:
        """The text, if its sender has one of `known_keys`."""
        sender, body = envelope[:_PUBLIC_BYTES], envelope[_PUBLIC_BYTES:]
        shared = self._private.exchange(X25519PublicKey.from_public_bytes(sender))
        for key in known_keys:
            with suppress(InvalidTag):
                cipher = _cipher(key, shared, sender, self.public)
                return cipher.decrypt(_NONCE, body, None).decode()
        raise CapabilityRefused("The sender does not have the key that it wants to replace.")


def seal(text: str, recipient: bytes, known_key: bytes) -> bytes:
    """An envelope for the node that offered the public key `recipient` and has `known_key`."""
    private = X25519PrivateKey.generate()
    sender = private.public_key().public_bytes_raw()
    shared = private.exchange(X25519PublicKey.from_public_bytes(recipient))
    cipher = _cipher(known_key, shared, sender, recipient)
    return sender + cipher.encrypt(_NONCE, text.encode(), None)


def _cipher(known_key: bytes, shared: bytes, sender: bytes, recipient: bytes) -> AESGCM:
    return AESGCM(hmac.digest(known_key, b"key rotation" + shared + sender + recipient, "sha256"))
