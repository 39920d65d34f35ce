"""`keys export` and `keys import`: a home's secrets to and from one file, without a database."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from pathlib import Path

from objstore_core.base import clock, key_files, notices
from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError, InvalidArgument
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import create_durably, replace_durably
from objstore_core.base.key_files import Kind, Phase
from objstore_site.home.directory import Home
from objstore_site.keys import export_format

_KINDS = {"master.key": Kind.MASTER, "node.key": Kind.NODE}
_HOST_FILES = ("host.json", "members.json", "settings.json", "drives.json")


def export_keys(config: Config, target: Path, passphrase: str, *, overwrite: bool) -> list[str]:
    """Write and verify the export; the names of the files in it."""
    places = _places(config)
    if target.resolve() in {path.resolve() for path in places.values()}:
        raise InvalidArgument(f"{target} is one of the files to export. Choose another name.")
    if strict_paths.exists(target) and not (overwrite and strict_paths.is_file(target)):
        raise InvalidArgument(f"{target} exists. Choose another name, or use --overwrite.")
    for name, kind in _KINDS.items():
        key_files.read(kind, places[name])
    files = {name: text for name, path in places.items() if (text := _read(path)) is not None}
    text = export_format.encrypt(files, passphrase)
    try:
        replace_durably(target, text)
        if export_format.decrypt(target.read_bytes(), passphrase) != files:
            raise ConfigurationError(f"{target} does not read back as it was written.")
    except OSError as error:
        raise ConfigurationError(f"{target} cannot be written: {error.strerror}.") from None
    _record_export(config, files)
    notices.post(config.home, notices.KEYS, None)
    return list(files)


def store_places(config: Config) -> dict[str, Path]:
    """The files that all hosts share. The node key is last, because it marks a complete home."""
    places = _places(config)
    names = ("master.key", "django.key", "credentials.json", "node.key")
    return {name: places[name] for name in names}


def store_files(config: Config) -> dict[str, str]:
    """The contents of an export without this host's own files."""
    places = store_places(config)
    return {name: text for name, path in places.items() if (text := _read(path)) is not None}


def complete_from(config: Config, files: dict[str, str]) -> bool:
    """Add the missing files and key generations, and replace nothing. False if no key was added."""
    places = {name: path for name, path in _places(config).items() if name in files}
    outcomes = {name: _outcome(name, _read(path), files[name]) for name, path in places.items()}
    wanted = [name for name in places if outcomes[name] in ("restored", "updated")]
    if not _KINDS.keys() & wanted or any(outcomes[name] == "replaced" for name in _KINDS):
        return False
    for name in wanted:
        _write(places[name], files[name])
    return True


def import_keys(
    config: Config, source: Path, passphrase: str, *, with_host: bool, replace: bool
) -> dict[str, str]:
    """Restore the files; what was done with each. Everything is checked before the first write."""
    try:
        with source.open("rb") as file:
            files = export_format.decrypt(file.read(export_format.MAX_BYTES + 1), passphrase)
    except OSError as error:
        raise InvalidArgument(f"{source} cannot be read: {error.strerror}.") from None
    places = {name: path for name, path in _places(config).items() if name in files}
    outcomes = {
        name: _outcome(name, _read(path), files[name])
        if with_host or name not in _HOST_FILES
        else "skipped without --with-host"
        for name, path in places.items()
    }
    conflicts = [str(places[name]) for name in places if outcomes[name] == "replaced"]
    if conflicts and not replace:
        raise InvalidArgument(
            f"The export differs from {', '.join(conflicts)}, so nothing was imported. Use an"
            " empty --home, or --replace, which keeps a copy of each replaced file."
        )
    home = Home(config.home, room_to_start=0)
    home.prepare()
    if conflicts:
        home.lock()
    for name, path in places.items():
        try:
            if outcomes[name] == "replaced":
                outcomes[name] += f"; the old file is {_keep_copy(path)}"
                _write(path, files[name])
            elif outcomes[name] in ("restored", "updated"):
                _write(path, files[name])
        except OSError as error:
            raise ConfigurationError(
                f"{path} cannot be written: {error.strerror}. Correct that and import again."
            ) from None
    if not any(outcome.startswith("kept") for outcome in outcomes.values()):
        _record_export(config, files)
    return outcomes


def _places(config: Config) -> dict[str, Path]:
    """Host files come first, so that an interrupted import cannot start as a store of its own."""
    return {
        "host.json": config.home / "keys" / "host.json",
        "members.json": config.home / "keys" / "members.json",
        "settings.json": config.home / "keys" / "settings.json",
        "drives.json": config.home / "drives.json",
        "credentials.json": Home(config.home).credentials,
        "django.key": config.console.secret_key_file,
        "master.key": config.crypto.master_key_file,
        "node.key": config.nodes.key_file,
    }


def _outcome(name: str, present: str | None, exported: str) -> str:
    if present is None:
        return "restored"
    if present.strip() == exported.strip():
        return "unchanged"
    if name in _KINDS:
        with suppress(ValueError):
            ours, theirs = (key_files.parse(_KINDS[name], text) for text in (present, exported))
            if ours.follows(theirs):
                return "kept, because it is newer than the export"
            if theirs.follows(ours):
                return "updated"
    return "replaced"


def _read(path: Path) -> str | None:
    try:
        return path.read_bytes().decode()
    except FileNotFoundError:
        return None
    except OSError as error:
        raise ConfigurationError(f"{path} cannot be read: {error.strerror}.") from None
    except UnicodeDecodeError:
        raise ConfigurationError(f"{path} is damaged. Move it away first.") from None


def _write(path: Path, text: str) -> None:
    path = path.resolve()
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    replace_durably(path, text, like=path.stat() if strict_paths.exists(path) else None)


def _keep_copy(path: Path) -> Path:
    copy = path.with_name(f"{path.name}.{clock.now():%Y%m%dT%H%M%S}-{os.urandom(2).hex()}")
    create_durably(copy, path.read_bytes().decode())
    return copy


def _record_export(config: Config, files: dict[str, str]) -> None:
    """For `doctor`, which does not ask for the record where the keys are read-only."""
    exported = [key_files.parse(kind, files[name]) for name, kind in _KINDS.items()]
    # An export from the middle of a rotation is outdated once that finishes.
    newest = [keys.fingerprints[-1 if keys.phase is Phase.FINISHED else -2] for keys in exported]
    key_file = config.nodes.key_file
    with suppress(OSError):
        record = key_file.with_name(key_files.EXPORT_RECORD)
        replace_durably(record, json.dumps(newest) + "\n", like=key_file.stat())
