"""Secrets of access keys, sealed under the master key, which lives outside the database.

Promise: a new master key is made only while there is no secret sealed under an older one; so a home
that lost its key says so, instead of making every existing key useless without a word.
"""

from __future__ import annotations

from pathlib import Path

from objstore_core.base import crypto
from objstore_core.base.config import config
from objstore_core.base.errors import BadFormat, ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.django_helpers.sealed_columns import SealedColumn, sealed_column
from objstore_core.tenants.models import AccessKey

_ACCESS_KEYS = sealed_column(AccessKey, "secret")


class Keyring:
    """Seals and opens under the master key of one file."""

    __slots__ = ("_file",)

    def __init__(self, file: Path) -> None:
        self._file = file

    def seal(self, secret: str, bound_to: str) -> bytes:
        """`secret` sealed; it opens only for the same access key id. Asks the database."""
        return self.seal_column(_ACCESS_KEYS, secret, bound_to)

    def open(self, sealed: bytes, bound_to: str) -> str:
        """The secret. Never makes a master key, and asks nobody."""
        return self.open_column(_ACCESS_KEYS, sealed, bound_to)

    def seal_column(self, column: SealedColumn, secret: str, name: object) -> bytes:
        """`seal` for the row of any sealed column."""
        self.prepare()
        return column.seal(secret.encode(), name)

    def open_column(self, column: SealedColumn, sealed: bytes | memoryview, name: object) -> str:
        """`open` for the row of any sealed column."""
        if not strict_paths.exists(self._file):
            raise ConfigurationError(f"The master key {self._file} is missing.")
        return column.open(sealed, name).decode()

    def prepare(self) -> None:
        """Make the master key on first start; refuse to, or to use a wrong one, later."""
        self.verify()
        crypto.key_file(self._file)

    def verify(self) -> None:
        """Raise `ConfigurationError` unless the stored secrets open under this master key."""
        witness = AccessKey.objects.values_list("id", "secret").order_by("created").first()
        if witness is None:
            return
        if not strict_paths.exists(self._file):
            raise ConfigurationError(
                f"The master key {self._file} is missing, and secrets are encrypted with it:"
                " restore it from a backup."
            )
        try:
            self.open(bytes(witness[1]), witness[0])
        except BadFormat:
            raise ConfigurationError(
                f"{self._file} is not the master key the existing secrets are encrypted with:"
                " restore that key from a backup."
            ) from None


def keyring() -> Keyring:
    """The keyring this process is configured for, now."""
    return Keyring(config().crypto.master_key_file)
