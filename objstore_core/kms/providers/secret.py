"""Keys that are derived from the setting `kms.secret`, so that the disks alone reveal none."""

from __future__ import annotations

import hmac
import os
from functools import lru_cache

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from objstore_core.base.config import config
from objstore_core.kms.providers.base import ProviderError
from objstore_core.kms.wrapping import unwrap_key, wrap_key

_MIN_LENGTH = 32


def create(name: str) -> str:
    """The reference has a salt, and a check that keeps a wrong secret from wrapping new keys."""
    salt = os.urandom(16).hex()
    return f"1:{salt}:{_derive(config().kms.secret, 'check', salt)[:8].hex()}"


def wrap(reference: str, data_key: bytes) -> str:
    return wrap_key(_cipher(config().kms.secret, reference), data_key)


def unwrap(reference: str, wrapped: str) -> bytes:
    try:
        return unwrap_key(_cipher(config().kms.secret, reference), wrapped)
    except InvalidTag:
        raise ProviderError("The data key was not wrapped by this key.") from None


@lru_cache(maxsize=1024)
def _cipher(secret: str, reference: str) -> AESGCM:
    _, salt, check = reference.split(":")
    if _derive(secret, "check", salt)[:8].hex() != check:
        raise ProviderError("The key was made with another MINIO_KMS_SECRET_KEY or kms.secret.")
    return AESGCM(_derive(secret, "key", salt))


def _derive(secret: str, purpose: str, salt: str) -> bytes:
    if len(secret) < _MIN_LENGTH:
        raise ProviderError(
            f"Set MINIO_KMS_SECRET_KEY, or kms.secret to {_MIN_LENGTH} or more random characters."
        )
    return hmac.digest(secret.encode(), f"objstore kms {purpose} 1 {salt}".encode(), "sha256")
