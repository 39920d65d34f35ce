"""Keeps an export of the keys on every drive, so that the drives and one secret are the store.

The home remembers the key that was derived from the secret. An ordinary start therefore derives
nothing, and a rotation can update the drives without knowing the secret.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from objstore_core.base import key_files
from objstore_core.base.config import Config
from objstore_core.base.errors import BadFormat, ConfigurationError, InvalidArgument
from objstore_core.base.io import damaged_files, strict_paths
from objstore_core.base.io.files import create_durably, replace_durably
from objstore_core.base.key_files import Kind
from objstore_core.base.notices import Notice
from objstore_site.home import credentials, location, membership
from objstore_site.home.contents import DRIVE, HOME, KEYS_FILE
from objstore_site.home.directory import Home
from objstore_site.keys import (
    arbitration,
    durability,
    export_format,
    exporting,
    passphrase,
    wrapping_key,
)
from objstore_site.keys.arbitration import DJANGO_KEY, KINDS, Evidence, no_evidence
from objstore_site.keys.export_format import DerivedKey
from objstore_site.system import ahead
from storage_nodes.node.identity import IDENTITY
from storage_nodes.volumes.mounts import Position

Files = dict[str, str]

_EXPOSED = Notice(
    "The keys are not kept on the drives: the master key was moved off the data disks, but the"
    " secret that would open its copies is on one of them.",
    "Give an OBJSTORE_KEYS_PASSPHRASE_FILE that is not, or use `--keys-on-drives off`.",
)


def fetch(config: Config, drives: Sequence[Path], evidence: Evidence = no_evidence) -> list[Path]:
    """Renew the home's missing, damaged, outdated or wrong files from the drives, and list them."""
    if not any(map(_read, drives)):
        return []
    copies = _copies(drives, _remembered_keys(config), _secret(config, is_new=False))
    if not (copies or strict_paths.exists(config.nodes.key_file)):
        raise ConfigurationError(
            "The keys on the drives cannot be opened: the secret is wrong, or they are damaged."
            " Start once with the root password or OBJSTORE_KEYS_PASSPHRASE_FILE that the store"
            " last had."
        )
    renewed, places = [], exporting.store_places(config)
    if _is_django_key_revoked(config):
        del places[DJANGO_KEY]
        with suppress(OSError):
            credentials.make_secret_key(config)
    for name, path in places.items():
        own = _own(path)
        if (best := _choose(name, own, copies, evidence)) in ("", own):
            continue
        try:
            path.resolve().parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            if path == config.crypto.master_key_file and not strict_paths.exists(path):
                _mark_fetched(config, drives)
            damaged_files.renew(path, best)
            renewed.append(path)
        except OSError as error:
            if name in KINDS:
                raise ConfigurationError(
                    f"{path} is damaged, missing or outdated, and cannot be renewed from the"
                    f" drives: {error.strerror}. Make it writable, or put the right key there."
                ) from None
    return renewed


def choice(config: Config, drives: Sequence[Path]) -> bool | None:
    """The last `on` or `off` that this store was given."""
    if config.crypto.keys_on_drives is not None:
        return config.crypto.keys_on_drives
    recorded = location.newest([config.home, *drives])
    return recorded.keys_on_drives if recorded else None


def maintain(
    config: Config, drives: Sequence[Path], evidence: Evidence = no_evidence
) -> Notice | None:
    """Write, rewrap or remove the copies as configured. Returns why the keys are not safe."""
    wanted, recorded = choice(config, drives), location.newest([config.home, *drives])
    if recorded and recorded.keys_on_drives != wanted:
        location.write(config.home, drives, replace(recorded, keys_on_drives=wanted))
    if durability.may_be_fetched_unmarked(config):
        try:
            _mark_fetched(config, drives)  # before the upgrade removes the evidence
        except OSError as error:
            problem = f"The copies of the keys were not updated: {error.strerror}."
            return Notice(problem, f"Make {config.crypto.master_key_file.parent} writable.")
    wrapping_key.upgrade(config)
    copies = _copies(drives, _remembered_keys(config))
    try:
        _checked_files(config, copies, evidence)
    except BadFormat as error:
        fix = "Restore it with `objstore keys import FILE` before the next start."
        return Notice(error.message, fix, is_critical=True)
    is_on_data_disk = _is_on_data_disk(config, config.crypto.master_key_file, drives)
    was_moved = not is_on_data_disk and _is_on_data_disk(config, config.home, drives)
    is_unwanted = wanted is False or (was_moved and not wanted)
    if is_unwanted or (was_moved and _is_secret_on_data_disk(config, drives)):
        if notice := _keep_last_copies(config, drives, evidence, was_moved=was_moved):
            return notice
        if not is_unwanted:
            return _remove(config, drives) or _EXPOSED
        return _remove(config, drives) or _warning(config, drives, "They are not on the drives.")
    is_default = is_on_data_disk and membership.read(config.home) is None
    if not (wanted or is_default or is_enabled(config) or any(map(_read, drives))):
        return _warning(config, drives, "To keep them on the drives, add `--keys-on-drives on`.")
    files = wrapping_key.all_paths(config)
    exposed = [one for one in files if was_moved and _is_on_data_disk(config, one, drives)]
    if notice := _delete(exposed):
        return notice
    problem = _wrap(config, drives, evidence, may_remember=files[0] not in exposed)
    return _warning(config, drives, problem) if problem else None


def is_enabled(config: Config) -> bool:
    """Whether this home keeps its keys on the drives."""
    return _remembered(config) is not None


def opens_a_copy(config: Config, drives: Sequence[Path]) -> bool:
    """Whether this home can open one of these drives' copies without the secret."""
    return bool(_copies(drives, _remembered_keys(config)))


def has_unknown_copy(config: Config, drives: Sequence[Path]) -> bool:
    """Whether a drive has an intact copy that the remembered key does not open."""
    known = _remembered(config)
    return any(export_format.salt_of(one) and not _open(one, known) for one in map(_read, drives))


def update(config: Config, drives: Sequence[Path], evidence: Evidence = no_evidence) -> int:
    """Bring the copies up to date, and return how many of them were read back correctly."""
    if (known := _remembered(config)) is None:
        return 0
    copies = _copies(drives, [known])
    if not copies and has_unknown_copy(config, drives):
        return 0  # the remembered key may be the one that is wrong
    return _write(config, drives, known, copies, evidence)


def _is_django_key_revoked(config: Config) -> bool:
    """Deleting it alone asks for a new one. The hosts of a cluster must keep sharing theirs."""
    is_missing = not strict_paths.exists(config.console.secret_key_file)
    return (
        is_missing
        and strict_paths.exists(config.nodes.key_file)
        and not membership.read(config.home)
    )


def _mark_fetched(config: Config, drives: Sequence[Path]) -> None:
    file = config.crypto.master_key_file
    marker = durability.fetch_marker(file)
    is_in_home = marker.is_relative_to(config.home.resolve())
    if not (is_in_home or strict_paths.exists(marker) or _is_on_data_disk(config, file, drives)):
        create_durably(marker, "")


def _keep_last_copies(
    config: Config, drives: Sequence[Path], evidence: Evidence, *, was_moved: bool
) -> Notice | None:
    """Keep the copies current if the master key may depend on them. None if they can go."""
    if not any(map(_read, drives)) or (choice(config, drives) is False and _is_exported(config)):
        return None
    if not (doubt := durability.doubt(config.crypto.master_key_file, drives)):
        return None
    files = wrapping_key.all_paths(config)
    exposed = [one for one in files if was_moved and _is_on_data_disk(config, one, drives)]
    problem = _wrap(config, drives, evidence, may_remember=files[0] not in exposed)
    is_derivable = not problem and _secret(config, is_new=True)
    if is_derivable and (notice := _delete(exposed)):
        return notice
    return Notice(
        f"The drives still have copies of the master key, because {doubt}. {problem}".strip(),
        "Put the key on a persistent volume, or run `objstore keys export FILE` and start with"
        " `--keys-on-drives off`. Then rotate it.",
    )


def _wrap(config: Config, drives: Sequence[Path], evidence: Evidence, *, may_remember: bool) -> str:
    """Update the copies under the current secret. Returns what went wrong, if anything."""
    file, secret = wrapping_key.path(config), _secret(config, is_new=True)
    (known, last_stamp), stamp = wrapping_key.read(file), wrapping_key.stamp_of(config, secret)
    if not (secret or known):
        need = "Keys on the drives need a given root password or OBJSTORE_KEYS_PASSPHRASE_FILE."
        if config.crypto.keys_on_drives:
            raise ConfigurationError(need)
        return need
    if not secret or (known and stamp and stamp == last_stamp and _copies(drives, [known])):
        written = update(config, drives, evidence)
    else:
        copies = _copies(drives, _remembered_keys(config), secret)
        if known is None or DerivedKey.of(secret, known.salt) != known:
            known = ahead.result(DerivedKey.of, secret)
        if (written := _write(config, drives, known, copies, evidence)) and may_remember:
            try:
                wrapping_key.write(file, known, stamp)
            except OSError as error:
                return f"{file}: {error.strerror}."
    return "Too few drives took a copy." if written < min(2, len(drives)) else ""


def _write(
    config: Config,
    drives: Sequence[Path],
    known: DerivedKey,
    copies: list[Files],
    evidence: Evidence,
) -> int:
    try:
        files = _checked_files(config, copies, evidence)
    except BadFormat:
        return 0
    text = known.encrypt(files)
    is_confirmed = bool(copies) or any(evidence(name, files[name]) for name in KINDS)
    for drive in drives:
        content = _read(drive)
        may_replace = is_confirmed or not export_format.salt_of(content)
        if may_replace and _belongs_to(drive, files) and _open(content, known) != files:
            with suppress(OSError):
                like = (drive / IDENTITY).stat() if os.geteuid() == 0 else None
                replace_durably(drive / KEYS_FILE, text, like=like)
    return sum(_open(_read(drive), known) == files for drive in drives)


def _checked_files(config: Config, copies: list[Files], evidence: Evidence) -> Files:
    """What the copies should hold. `BadFormat` if they or the database refute a key of the home."""
    files = {}
    for name, path in exporting.store_places(config).items():
        own = _own(path)
        best = _choose(name, own, copies, evidence)
        if name in KINDS and not (own and best == own and all(evidence(name, own).values())):
            raise BadFormat(f"{path} is missing, damaged or not this store's current key.")
        if best:
            files[name] = best
    return files


def _choose(name: str, own: str, copies: list[Files], evidence: Evidence) -> str:
    versions = [files[name] for files in copies if name in files]
    if name == DJANGO_KEY and own.strip().isprintable():
        # The operator replaces it after a leak, so only a shortened one counts as wrong.
        versions = [one for one in versions if one.startswith(own.strip())]
    return arbitration.choose(name, own, versions, evidence)


def _own(path: Path) -> str:
    try:
        return damaged_files.read_text(path) or ""
    except OSError as error:
        raise ConfigurationError(f"{path} cannot be read: {error.strerror}.") from None


def _copies(drives: Sequence[Path], keys: Sequence[DerivedKey], secret: str = "") -> list[Files]:
    """Those that open and belong to their drive's store, starting with the newest."""
    found = []
    derived: dict[bytes, DerivedKey] = {}
    for drive in drives:
        content = _read(drive)
        files = next(filter(None, (_open(content, key) for key in keys)), None)
        if not files and secret and (salt := export_format.salt_of(content)):
            derived[salt] = derived.get(salt) or DerivedKey.of(secret, salt)
            files = _open(content, derived[salt])
        if files and _belongs_to(drive, files):
            with suppress(OSError):
                found.append(((drive / KEYS_FILE).stat().st_mtime_ns, files))
    return [files for _, files in sorted(found, key=lambda one: -one[0])]


def _belongs_to(drive: Path, files: Files) -> bool:
    cluster = damaged_files.json_object(files.get("node.key")).get("cluster")
    return cluster is None or cluster == location.cluster_of(drive / IDENTITY)


def _is_on_data_disk(config: Config, path: Path, drives: Sequence[Path]) -> bool:
    position = Position.of(path)
    data_directories = [drive.parent for drive in drives if drive.name == DRIVE]
    if config.home.name == HOME or any(drive.is_relative_to(config.home) for drive in drives):
        data_directories.append(config.home)
    for directory in map(Position.of, data_directories):
        # A secret may be mounted inside a data directory.
        if Path(position.path).is_relative_to(directory.path) and position.mount == directory.mount:
            return True
    disks = {Position.of(drive).mount for drive in drives}
    return len(disks) > 1 and position.mount in disks


def _is_secret_on_data_disk(config: Config, drives: Sequence[Path]) -> bool:
    """For a home on a data disk, whose `credentials.json` has the root password."""
    file = config.crypto.keys_passphrase_file
    if file is None or _is_on_data_disk(config, file, drives):
        return True
    secret = _secret(config, is_new=False)
    return bool(secret) and secret in credentials.read(Home(config.home).credentials).values()


def _is_exported(config: Config) -> bool:
    files = {Kind.MASTER: config.crypto.master_key_file, Kind.NODE: config.nodes.key_file}
    newest = [key_files.read(kind, file).fingerprints[-1] for kind, file in files.items()]
    return newest == key_files.exported_fingerprints(config.nodes.key_file)


def _warning(config: Config, drives: Sequence[Path], cause: str) -> Notice | None:
    """None if other hosts or an export have the keys, or if the drives share the home's fate."""
    if (
        membership.read(config.home)
        or _is_exported(config)
        or not key_files.is_writable(config.nodes.key_file)
        or all(drive.is_relative_to(config.home) for drive in drives)
    ):
        return None
    return Notice(
        f"The keys are only in {config.crypto.master_key_file.parent}. If that disk fails, all"
        " access keys and encrypted objects are lost.",
        f"{cause} `objstore keys export FILE` makes a backup.",
    )


def _remove(config: Config, drives: Sequence[Path]) -> Notice | None:
    return _delete([*wrapping_key.all_paths(config), *(drive / KEYS_FILE for drive in drives)])


def _delete(files: Sequence[Path]) -> Notice | None:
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


def _remembered(config: Config) -> DerivedKey | None:
    return wrapping_key.read(wrapping_key.path(config))[0]


def _remembered_keys(config: Config) -> list[DerivedKey]:
    return [key for key, _ in map(wrapping_key.read, wrapping_key.all_paths(config)) if key]


def _read(drive: Path) -> bytes:
    try:
        with (drive / KEYS_FILE).open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # reach the disk
            return file.read(export_format.MAX_BYTES + 1)
    except OSError:
        return b""


def _open(content: bytes, known: DerivedKey | None) -> dict[str, str] | None:
    try:
        return known.decrypt(content) if known else None
    except BadFormat:
        return None
