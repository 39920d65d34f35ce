"""Testing a storage backend with one small file, before its settings are saved."""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from typing import Any

from django.core.files.base import ContentFile
from django.core.files.storage import FileSystemStorage, Storage

from objects.tiers.backends.opening import open_storage
from objects.tiers.options import redact
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io import deadline
from objstore_core.base.names import new_id

TIMEOUT_S = 20.0
_CONTENT = b"objstore connection test\n"
_MAX_ERROR_LENGTH = 1500


@dataclass
class StorageProbe:
    """`marker` names a file that must already be at the location."""

    backend: str
    options: Mapping[str, Any] = field(repr=False)
    marker: str = ""
    must_list: bool = False
    must_delete: bool = True
    file_name: str = field(default_factory=lambda: f"objstore-probe-{new_id().hex}", init=False)
    _step: str = field(default="open the location", init=False)

    def run(self) -> str:
        """Say what worked, or raise `InvalidRequest` with the step that failed."""
        try:
            return deadline.call("the storage", self._connect_and_test, timeout_s=TIMEOUT_S)
        except Exception as error:  # backends share no base class of errors
            reason = redact(str(error) or type(error).__name__, self.backend, self.options)
            raise InvalidRequest(f"Could not {self._step}: {reason[:_MAX_ERROR_LENGTH]}") from error

    def _connect_and_test(self) -> str:
        storage = open_storage(self.backend, self.options)
        try:
            if isinstance(storage, FileSystemStorage) and not os.path.isdir(storage.location):
                raise OSError(f"{storage.location} is not a directory. Create or mount it first.")
            with getattr(storage, "interruptible", nullcontext)():
                return self._test(storage)
        finally:
            with suppress(Exception):
                getattr(storage, "close", lambda: None)()

    def _test(self, storage: Storage) -> str:
        self._step = "find the existing data"
        if self.marker and not storage.exists(self.marker):
            raise OSError(f"the location has no file {self.marker}.")
        self._step = "write a test file"
        name = storage.save(self.file_name, ContentFile(_CONTENT))
        try:
            self._read_back(storage, name)
        except Exception:
            with suppress(Exception):
                storage.delete(name)
            raise
        self._step = f"delete the test file {name}"
        try:
            storage.delete(name)
        except Exception:
            if self.must_delete:
                raise
            return f"The test file {name} was written and read back. It could not be deleted."
        return "A test file was written, read back and deleted."

    def _read_back(self, storage: Storage, name: str) -> None:
        self._step = "read the test file back"
        with storage.open(name, "rb") as file:
            if file.read(len(_CONTENT) + 1) != _CONTENT:
                raise OSError("it differs from what was written.")
        self._step = "list the files"
        if self.must_list and name not in storage.listdir("")[1]:
            raise OSError("the test file is not in the listing.")
