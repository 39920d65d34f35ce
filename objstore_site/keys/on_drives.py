"""Keeps an export of the keys on every drive, so that the drives and one secret are the store.

The home remembers the key that was derived from the secret. An ordinary start therefore derives
nothing, and a rotation can update the drives without knowing the secret.
"""

from __future__ import annotations

import hmac
import json
import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from objstore_core.base import key_files
from objstore_core.base.config import Config
from objstore_core.base.errors import BadFormat, ConfigurationError, InvalidArgument
from objstore_core.base.io.files import replace_durably
from objstore_core.base.key_files import Kind
from objstore_core.base.notices import Notice
from objstore_site.home import membership
from objstore_site.home.contents import DRIVE, KEYS_FILE
from objstore_site.keys import export_format, exporting, passphrase
from objstore_site.keys.export_format import DerivedKey
from objstore_site.system import ahead
from storage_nodes.node.identity import IDENTITY
from storage_nodes.volumes.mounts import Position

_REMEMBERED = "on-drives.json"


def fetch(config: Config, drives: Sequence[Path]) -> bool:
    """Take the keys that the home lacks from the drives. Returns whether there were any."""
    contents = set(filter(None, map(_read, drives)))
    if not contents:
        return False
    secret, known = _secret(config, is_new=False), _remembered(config)[0]
    opened, failure = [], "The secret was not given."
    for content in contents:
        try:
            if files := _open(content, known) or (
                secret and export_format.decrypt(content, secret)
            ):
                opened.append(files)
        except BadFormat as error:
            failure = error.message
    if not (opened or config.nodes.key_file.exists()):
        raise ConfigurationError(
            f"The keys on the drives cannot be opened. {failure} Start once with the root password"
            " or OBJSTORE_KEYS_PASSPHRASE_FILE that the store last had."
        )
    return bool([files for files in opened if exporting.complete_from(config, files)])


def maintain(config: Config, drives: Sequence[Path]) -> Notice | None:
    """Write, rewrap or remove the copies as configured. Returns why the keys are not safe."""
    wanted = config.crypto.keys_on_drives
    if wanted is False:
        return _remove(config, drives) or _warning(config, drives, "They are not on the drives.")
    known, check = _remembered(config)
    is_in_use = known is not None or any(map(_read, drives))
    if not (wanted or is_in_use or _is_default(config, drives)):
        return _warning(config, drives, "To keep them on the drives, add `--keys-on-drives on`.")
    secret = _secret(config, is_new=True)
    if secret and (known is None or check != _check(known, secret)):
        known = ahead.result(DerivedKey.of, secret)
        stored = {"salt": known.salt.hex(), "key": known.key.hex(), "check": _check(known, secret)}
        try:
            replace_durably(_remembered_file(config), json.dumps({"version": 1, **stored}) + "\n")
        except OSError as error:
            return _warning(config, drives, f"{error.filename}: {error.strerror}.")
    if known is None:
        need = "Keys on the drives need a given root password or OBJSTORE_KEYS_PASSPHRASE_FILE."
        if wanted:
            raise ConfigurationError(need)
        return _warning(config, drives, need)
    if update(config, drives) < min(2, len(drives)):
        return _warning(config, drives, "Too few drives took a copy.")
    return None


def is_enabled(config: Config) -> bool:
    """Whether this home keeps its keys on the drives."""
    return _remembered(config)[0] is not None


def has_unknown_copy(config: Config, drives: Sequence[Path]) -> bool:
    """Whether a drive has a copy that the remembered key does not open."""
    known = _remembered(config)[0]
    return any(content and not _open(content, known) for content in map(_read, drives))


def update(config: Config, drives: Sequence[Path]) -> int:
    """Bring the copies up to date, and return how many of them were read back correctly."""
    if (known := _remembered(config)[0]) is None:
        return 0
    files = exporting.store_files(config)
    text = known.encrypt(files)
    for drive in drives:
        if _open(_read(drive), known) != files:
            with suppress(OSError):
                like = (drive / IDENTITY).stat() if os.geteuid() == 0 else None
                replace_durably(drive / KEYS_FILE, text, like=like)
    return sum(_open(_read(drive), known) == files for drive in drives)


def _is_default(config: Config, drives: Sequence[Path]) -> bool:
    """Whether the master key lies unprotected on a data disk anyway."""
    if membership.read(config.home) is not None:
        return False
    key = Position.of(config.crypto.master_key_file)
    data_directories = [drive.parent for drive in drives if drive.name == DRIVE]
    if any(drive.is_relative_to(config.home) for drive in drives):
        data_directories.append(config.home)
    if any(Path(key.path).is_relative_to(one.resolve()) for one in data_directories):
        return True
    disks = {Position.of(drive).mount for drive in drives}
    return len(disks) > 1 and key.mount in disks


def _warning(config: Config, drives: Sequence[Path], cause: str) -> Notice | None:
    """None if other hosts or an export have the keys, or if the drives share the home's fate."""
    files = {Kind.MASTER: config.crypto.master_key_file, Kind.NODE: config.nodes.key_file}
    newest = [key_files.read(kind, file).fingerprints[-1] for kind, file in files.items()]
    if (
        membership.read(config.home)
        or newest == key_files.exported_fingerprints(config.nodes.key_file)
        or not key_files.is_writable(config.nodes.key_file)
        or all(drive.is_relative_to(config.home) for drive in drives)
    ):
        return None
    return Notice(
        f"The keys are only in {files[Kind.MASTER].parent}. If that disk fails, all access keys and"
        " encrypted objects are lost.",
        f"{cause} `objstore keys export FILE` makes a backup.",
    )


def _remove(config: Config, drives: Sequence[Path]) -> Notice | None:
    files = [_remembered_file(config), *(drive / KEYS_FILE for drive in drives)]
    for file in files:
        with suppress(OSError):
            file.unlink()
    if left := ", ".join(str(file) for file in files if os.path.exists(file)):
        return Notice(f"Copies of the keys could not be removed: {left}.", "Delete these files.")
    return None


def _secret(config: Config, *, is_new: bool) -> str:
    if (file := config.crypto.keys_passphrase_file) is None:
        return config.cluster.secret_key
    try:
        return passphrase.read(file, is_new=is_new)
    except InvalidArgument as error:
        if is_enabled(config) and not os.path.exists(file):
            return ""  # the copies keep their passphrase
        raise ConfigurationError(f"OBJSTORE_KEYS_PASSPHRASE_FILE: {error.message}") from None


def _check(known: DerivedKey, secret: str) -> str:
    return hmac.digest(known.key, b"secret:" + secret.encode(), "sha256").hex()


def _remembered_file(config: Config) -> Path:
    """It opens the master key, so it lies beside that unless that directory is read-only."""
    beside = config.crypto.master_key_file.parent
    return (beside if os.access(beside, os.W_OK) else config.home / "keys") / _REMEMBERED


def _remembered(config: Config) -> tuple[DerivedKey | None, str]:
    try:
        stored = json.loads(_remembered_file(config).read_bytes())
        return DerivedKey(*map(bytes.fromhex, (stored["salt"], stored["key"]))), stored["check"]
    except (OSError, ValueError, KeyError, TypeError):
        return None, ""


def _read(drive: Path) -> bytes:
    try:
        with (drive / KEYS_FILE).open("rb") as file:
            return file.read(export_format.MAX_BYTES + 1)
    except OSError:
        return b""


def _open(content: bytes, known: DerivedKey | None) -> dict[str, str] | None:
    try:
        return known.decrypt(content) if known else None
    except BadFormat:
        return None
