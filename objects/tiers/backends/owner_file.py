"""The owner record as a file on a Django storage."""

from __future__ import annotations

from django.core.files.base import ContentFile
from django.core.files.storage import Storage

from storage_nodes.ownership.record import MAX_BYTES


def read(storage: Storage, name: str) -> str:
    """Empty if there is no such file."""
    if not storage.exists(name):
        return ""
    with storage.open(name, "rb") as file:
        return bytes(file.read(MAX_BYTES)).decode(errors="replace").strip()


def write(storage: Storage, name: str, text: str) -> None:
    """The file has a fixed length, because some backends overwrite without truncating."""
    content = ContentFile(text.ljust(MAX_BYTES).encode())
    if storage.get_available_name(name) != name:  # this backend never overwrites
        storage.delete(name)
    getattr(storage, "save_only_version", storage.save)(name, content)
