"""Choosing and opening the storage class of a tier."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.files.storage import FileSystemStorage, InMemoryStorage, Storage
from django.utils.module_loading import import_string

from objstore_core.base.install_hints import install_hint
from objstore_core.base.outbound.verification import disable_strict_mode

BACKENDS = {
    "filesystem": "django.core.files.storage.FileSystemStorage",
    "s3": "storages.backends.s3.S3Storage",
    "azure": "storages.backends.azure_storage.AzureStorage",
    "gcs": "storages.backends.gcloud.GoogleCloudStorage",
    "sftp": "storages.backends.sftpstorage.SFTPStorage",
}
# The extras of django-storages that these backends need.
_EXTRAS = {BACKENDS["azure"]: "azure", BACKENDS["gcs"]: "google", BACKENDS["sftp"]: "sftp"}
# Imported on demand, because paramiko is optional and boto3 is slow to load.
_ADJUSTED = {
    "FileSystemStorage": "objects.tiers.backends.filesystem.PrivateFileSystemStorage",
    "S3Storage": "objects.tiers.backends.s3.TierS3Storage",
    "SFTPStorage": "objects.tiers.backends.sftp.TierSFTPStorage",
}


def open_storage(backend: str, options: Mapping[str, Any]) -> Storage:
    """An instance of a backend, given by its short name or its dotted path."""
    kind = _import_backend(BACKENDS.get(backend, backend))
    if not isinstance(kind, type) or not issubclass(kind, Storage) or kind is InMemoryStorage:
        raise ImproperlyConfigured("The backend must be a persistent Django storage class.")
    if issubclass(kind, FileSystemStorage) and not os.path.isabs(options.get("location", "")):
        raise ImproperlyConfigured("The option `location` must be an absolute path.")
    storage = _adjusted(kind)(**options)
    if not getattr(storage, "bucket_name", True):
        raise ImproperlyConfigured("The option `bucket_name` is required.")
    return storage


def _import_backend(path: str) -> Any:
    try:
        return import_string(path)
    except (ImportError, ImproperlyConfigured) as error:
        if path not in _EXTRAS:
            raise
        hint = install_hint(f"django-storages[{_EXTRAS[path]}]")
        raise ImproperlyConfigured(f"The backend's library cannot be loaded. {hint}") from error


def _adjusted(kind: type[Storage]) -> type[Storage]:
    """An operator's own subclass keeps its overrides, and inherits ours for the rest."""
    for base in kind.__mro__:
        if base.__name__ in _ADJUSTED and base.__module__.startswith(("django.", "storages.")):
            ours: type[Storage] = import_string(_ADJUSTED[base.__name__])
            if issubclass(kind, ours):
                return kind
            return ours if kind is base else type(kind.__name__, (kind, ours), {})
    disable_strict_mode()  # the SDKs of Azure, Google and others make their own TLS contexts
    return kind
