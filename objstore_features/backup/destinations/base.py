"""What every destination offers: small, immutable files that are encrypted on the way."""

from __future__ import annotations

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection

from objstore_core.base.errors import BackupError
from objstore_features.backup import envelope

# Called often during long work, which it may end by raising.
Check = Callable[[], None]
_OWNER_WAIT_S = 120


class Destination(ABC):
    """Failures are `BackupError`, or `BackupDamaged` if a file is missing or corrupt."""

    # Identifies the destination in messages and in the database, so it holds no secret.
    description: str
    is_writable = True

    def __init__(self) -> None:
        # Places that the last listing could not reach, with the reason.
        self.unreachable: dict[str, str] = {}

    def write(self, name: str, content: bytes) -> int:
        """Encrypt and store the content durably. Returns the size of the file."""
        file = envelope.seal(name, content)
        self.put(name, file)
        return len(file)

    def read(self, name: str) -> bytes:
        """The decrypted content."""
        return envelope.unseal(name, self.get(name))

    @abstractmethod
    def names(self) -> Collection[str]:
        """The names of all files."""

    @abstractmethod
    def put(self, name: str, file: bytes) -> None:
        """Store an encrypted file."""

    @abstractmethod
    def get(self, name: str) -> bytes:
        """An encrypted file."""

    @abstractmethod
    def delete(self, name: str) -> None:
        """Delete a file if it exists."""

    def require_owner(self) -> bool:
        """Raises `NotOwner` in a copy of the store. False while another instance may object."""
        return True

    def wait_until_owner(self, check: Check) -> None:
        """Wait until `require_owner` is true, which takes under a minute after a crash."""
        for _ in range(_OWNER_WAIT_S):
            if self.require_owner():
                return
            check()
            threading.Event().wait(1)
        raise BackupError(f"{self.description} cannot be claimed while the journal is behind.")

    def prepare(self) -> None:
        """Set up a destination that has not been used yet."""
        return

    def replicate(self, check: Check) -> int:
        """Replace lost copies of the files last listed. Returns how many still lack one."""
        return 0

    def close(self) -> None:
        """Release connections."""
        return
