"""The local keyring: keys in the database, sealed with the master key."""

from __future__ import annotations

import base64
import os
from functools import lru_cache

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from objstore_core.base import crypto
from objstore_core.base.config import config
from objstore_core.base.errors import BadFormat, ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.kms.models import KmsKey
from objstore_core.kms.providers.base import ProviderError
from objstore_core.kms.wrapping import unwrap_key, wrap_key
from objstore_core.tenants.keyring import keyring

_VERSIONS = sealed_column(KmsKey, "versions")


def create(name: str) -> str:
    try:
        keyring().prepare()
    except ConfigurationError as error:
        raise ProviderError(error.message) from error
    return base64.b64encode(_VERSIONS.seal(os.urandom(crypto.KEY_BYTES))).decode()


def wrap(reference: str, data_key: bytes) -> str:
    return wrap_key(_cipher(reference), data_key)


def unwrap(reference: str, wrapped: str) -> bytes:
    try:
        return unwrap_key(_cipher(reference), wrapped)
    except InvalidTag:
        raise ProviderError("The data key was not wrapped by this key.") from None


@lru_cache(maxsize=1024)
def _cipher(reference: str) -> AESGCM:
    path = config().crypto.master_key_file
    if not strict_paths.exists(path):  # opening would create a new one
        raise ProviderError(f"The master key {path} is missing.")
    try:
        return AESGCM(_VERSIONS.open(base64.b64decode(reference)))
    except BadFormat:
        raise ProviderError(f"The key was sealed with another master key than {path}.") from None
