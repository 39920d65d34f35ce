"""The backup settings in effect: a host's own, else those saved in the database, else defaults.

A restore has no database to ask, so hosts keep a copy of the saved destination in their home.
"""

from __future__ import annotations

import base64
import json
import logging
from dataclasses import replace
from typing import Any

from objstore_core.base.config import Backups, config
from objstore_core.base.errors import BackupError, BadFormat
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_features.backup.models import BackupSettings

log = logging.getLogger("objstore_backup.settings")

SCHEDULE_FIELDS = ("enabled", "interval_s", "keep_s", "keep_at_most")
COPY_FILE = "backup-saved-destination.json"
OPTIONS = sealed_column(BackupSettings, "options")
PURPOSE = OPTIONS.purpose


def variable(name: str) -> str:
    """The environment variable of a backup setting."""
    return f"OBJSTORE_BACKUP_{name.upper()}"


def set_on_host() -> list[str]:
    """The settings that this process was started with. They override the saved ones."""
    return [n for n in ("destination", *SCHEDULE_FIELDS) if variable(n) in config().explicit]


def saved() -> BackupSettings:
    """The database's row, or an unsaved one that sets nothing."""
    return BackupSettings.objects.first() or BackupSettings()


def effective(row: BackupSettings | None = None) -> Backups:
    """The settings that this process uses, given `row` or else the database's."""
    row = row or saved()
    names = set(SCHEDULE_FIELDS).difference(set_on_host())
    values = {name: getattr(row, name) for name in names if getattr(row, name) is not None}
    if uses_saved_destination(row):
        values |= {"destination": row.destination, "options_file": None}
    return replace(config().backup, **values)


def uses_saved_destination(row: BackupSettings) -> bool:
    """False if the row has no destination, or this host has its own."""
    return bool(row.destination) and "destination" not in set_on_host()


def open_options(row: BackupSettings) -> dict[str, Any]:
    """The saved destination's options. Raises `BackupError` without their master key."""
    key_file = config().crypto.master_key_file
    if not strict_paths.exists(key_file):  # `crypto` would generate a new one
        raise BackupError(f"The backup destination is encrypted, and {key_file} is missing.")
    try:
        return dict(json.loads(OPTIONS.open(row.options)))
    except BadFormat:
        raise BackupError(
            "The backup destination was saved under another master key. Enter it again."
        ) from None


def refresh_copy() -> None:
    """Bring this host's copy up to date. A read-only home is logged, and stops no backup."""
    row, file = saved(), config().home / COPY_FILE
    options = base64.b64encode(row.options).decode()
    text = json.dumps({"destination": row.destination, "options": options}) + "\n"
    try:
        if not row.destination:
            if strict_paths.exists(file):
                file.unlink(missing_ok=True)
        elif not strict_paths.exists(file) or file.read_bytes() != text.encode():
            replace_durably(file, text)
    except OSError as error:
        log.warning("Cannot record the backup destination", extra={"why": str(error)})


def read_copy() -> BackupSettings:
    """The saved destination as this host last saw it. It needs no database."""
    file = config().home / COPY_FILE
    if "destination" in set_on_host() or not strict_paths.exists(file):
        return BackupSettings()
    try:
        copy = json.loads(file.read_bytes())
        options = base64.b64decode(copy["options"])
        return BackupSettings(destination=copy["destination"], options=options)
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise BackupError(
            f"{file} cannot be read ({error}). Set {variable('destination')}."
        ) from None
