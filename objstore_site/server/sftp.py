"""MinIO's `--sftp=KEY=VALUE` flags as our settings."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from objstore_core.base.settings.sources import RawValue
from objstore_core.base.settings.values import path_text
from objstore_site.system.complaint import Complaint

_SETTINGS = {
    "ssh-private-key": "OBJSTORE_SFTP_HOST_KEY_FILE",
    "disable-password-auth": "OBJSTORE_SFTP_KEYS_ONLY",
    "cipher-algos": "OBJSTORE_SFTP_CIPHERS",
    "mac-algos": "OBJSTORE_SFTP_MACS",
    "kex-algos": "OBJSTORE_SFTP_KEY_EXCHANGES",
    "pub-key-algos": "OBJSTORE_SFTP_KEY_ALGORITHMS",
}


def options(flags: Sequence[str] | None) -> dict[str, str]:
    """The last value of each key."""
    found = {}
    for flag in flags or ():
        key, _, value = flag.partition("=")
        if not value:
            raise Complaint(f"--sftp takes KEY=VALUE, such as address=:8022, and not {flag!r}.")
        found[key] = value
    return found


def settings(given: Mapping[str, str]) -> dict[str, RawValue]:
    """The settings for all keys but the address."""
    values = {key: value for key, value in given.items() if key in _SETTINGS}
    if file := values.get("ssh-private-key"):
        values["ssh-private-key"] = path_text(Path(file).absolute())
    return {_SETTINGS[key]: RawValue(value, f"--sftp={key}") for key, value in values.items()}


def ignored(flags: Sequence[str] | None) -> list[str]:
    """The given keys that have no effect."""
    return [f"--sftp={key}" for key in options(flags) if key not in ("address", *_SETTINGS)]
