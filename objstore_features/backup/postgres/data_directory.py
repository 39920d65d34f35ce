"""Removing from a restored data directory what tied it to its old host, or to Patroni."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably, sync_directory

_LEFTOVERS = (
    "backup_manifest",
    "standby.signal",
    "recovery.signal",
    "patroni.dynamic.json",
    "postgresql.conf.backup",
    "postgresql.base.conf.backup",
    "pg_hba.conf.backup",
    "pg_ident.conf.backup",
)
_HOST_SETTING = re.compile(
    r"\s*(ssl\w*|synchronous_standby_names|primary_\w+|recovery_\w+|restore_command|archive_\w+"
    r"|hba_file|ident_file|data_directory|external_pid_file|include\w*|listen_addresses|port"
    r"|unix_socket_\w+|cluster_name)[\s=']",
    re.IGNORECASE,
)
_LOCAL_ACCESS = "local all all trust\nlocal replication all trust\n"


@contextmanager
def standalone(data: Path) -> Iterator[None]:
    """Recovery runs in the block with none of the old settings; the harmless ones then return."""
    for name in _LEFTOVERS:
        (data / name).unlink(missing_ok=True)
    if strict_paths.exists(data / "postgresql.base.conf"):
        # Patroni moves the original file here, and includes it from its own.
        (data / "postgresql.base.conf").replace(data / "postgresql.conf")
    files = {"pg_hba.conf": _LOCAL_ACCESS}
    for name in ("postgresql.conf", "postgresql.auto.conf"):
        path = data / name
        lines = path.read_text(errors="replace").splitlines() if strict_paths.exists(path) else []
        files[name] = "".join(f"{line}\n" for line in lines if not _HOST_SETTING.match(line))
        path.unlink(missing_ok=True)
    (data / "pg_ident.conf").touch(mode=0o600)
    yield
    owner = data.stat()
    for name, text in files.items():
        replace_durably(data / name, text)
        os.chown(data / name, owner.st_uid, owner.st_gid)


def sync(directory: Path) -> None:
    """Make the directory's entries durable."""
    sync_directory(directory)
