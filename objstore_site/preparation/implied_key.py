"""Creating the KMS key that `kms.implied_key` or MINIO_KMS_SECRET_KEY names."""

from __future__ import annotations

from objstore_core.base.errors import EntityAlreadyExists, StoreError
from objstore_core.kms import control


def create(name: str, actor: str) -> list[str]:
    """Returns warnings. Without the key, only the requests that need it fail."""
    try:
        key = control.create(name, actor=actor)
    except EntityAlreadyExists:
        return []
    except StoreError as error:
        return [f"The KMS key of kms.implied_key was not created. {error.message}"]
    if key.provider == "secret":
        return []
    keeper = "the store's master key" if key.provider == "local" else key.provider
    return [
        f"Created the KMS key {name}. It is protected by {keeper}, and not by a secret in"
        " MINIO_KMS_SECRET_KEY."
    ]
