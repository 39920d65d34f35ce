"""A data key under an AES-256-GCM key: base64 of the nonce, the ciphertext and the tag."""

import base64
import os

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

NONCE_BYTES = 12


def wrap_key(cipher: AESGCM, data_key: bytes) -> str:
    nonce = os.urandom(NONCE_BYTES)
    return base64.b64encode(nonce + cipher.encrypt(nonce, data_key, None)).decode()


def unwrap_key(cipher: AESGCM, wrapped: str) -> bytes:
    """Raises `cryptography.exceptions.InvalidTag` if another key wrapped it."""
    raw = base64.b64decode(wrapped)
    return cipher.decrypt(raw[:NONCE_BYTES], raw[NONCE_BYTES:], None)
