"""`backup-destination.json`: where a single store was told to keep backups when it last started.

`objstore backup` in another shell would otherwise use the default destination: it would interrupt
the archive, or restore from backups that are out of date. A cluster has its shared settings.
"""

from __future__ import annotations

import json
from pathlib import Path

from objstore_core.base.config import Config, apply_flags, config, settings
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io.files import replace_durably
from objstore_core.base.settings.sources import RawValue

FILE = "backup-destination.json"
_KEYS = ("backup.destination", "backup.options_file")


def record(current: Config) -> None:
    """Called by the runner, which holds the home's lock."""
    values = (current.backup.destination, str(current.backup.options_file or ""))
    is_default = values[0] == "drives" and "OBJSTORE_BACKUP_DESTINATION" not in current.explicit
    recorded = dict(zip(_KEYS, values, strict=True)) | {"is_default": is_default}
    replace_durably(_file(current), json.dumps(recorded) + "\n")


def apply() -> None:
    """Use the recorded destination, unless one was given."""
    names = {one.key: one.env for one in settings() if one.key in _KEYS}
    if names[_KEYS[0]] in config().explicit:
        return
    file = _file(config())
    try:
        recorded = json.loads(file.read_bytes())
        unset = {
            name: RawValue(recorded[key], f"{FILE}: {key}")
            for key, name in names.items()
            if name not in config().explicit
        }
    except FileNotFoundError:
        return
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise ConfigurationError(
            f"{file} cannot be read ({error}). Set {names[_KEYS[0]]}."
        ) from None
    # As a flag, the default would override a destination that was saved in the dashboard.
    if not recorded.get("is_default"):
        apply_flags(unset)


def _file(current: Config) -> Path:
    return current.home / FILE
