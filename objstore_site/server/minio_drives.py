"""Recognizes MinIO's drives on the command line, and moves the store into a hidden folder there."""

from __future__ import annotations

import argparse
import os
import pickle
import shutil
import sys
import traceback
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import sync_directory
from objstore_core.base.settings.sections import drive_reserve
from objstore_core.base.settings.sources import RawValue
from objstore_features.minio_config import variables
from objstore_features.switching import folders
from objstore_features.switching.folders import HIDDEN, MINIO_SYSTEM, State
from objstore_site import locks
from objstore_site.home import contents, location
from objstore_site.system.complaint import Complaint
from storage_nodes.volumes import probe

_LEAST_RESERVE = 32 << 20


@dataclass
class Switch:
    """`directories` take the place of those on the command line."""

    directories: list[Path]
    is_on_minio_volume: bool = False
    variables: dict[str, str] | None = None

    def defaults(self, minio: dict[str, str]) -> dict[str, RawValue]:
        """MinIO's stored settings, unless others were given. Its KMS secret stays in use."""
        found = variables.settings(self.variables) if self.variables else {}
        if self.is_on_minio_volume and "OBJSTORE_KMS_SECRET" in variables.settings(minio):
            found["OBJSTORE_KMS_PROVIDER"] = RawValue("secret", "MINIO_KMS_SECRET_KEY")
        if self.is_on_minio_volume and folders.state_in(config().home) is not State.CONVERTED:
            found |= _smaller_reserves(
                [one.parent for one in self.directories if one.name == HIDDEN]
            )
        return {name: value for name, value in found.items() if name not in config().explicit}

    def save(self, home: Path) -> None:
        if self.variables is not None and _variables_in([home]) is None:
            with suppress(OSError):  # the next start reads them again
                folders.record_variables(home, self.variables)


def enter(
    named: Sequence[Path],
    home: Path | None,
    arguments: argparse.Namespace,
    minio: dict[str, str],
    *,
    is_listed: bool,
) -> Switch:
    """Before the first start, check the whole volume. A dry run ends the process."""
    named = _outside_hidden(named, home)
    usable = probe.responsive(named)
    plain = [one for one in usable if _has_store(one)]
    marked = [
        one
        for one in usable
        if one not in plain and any(os.path.lexists(one / name) for name in (MINIO_SYSTEM, HIDDEN))
    ]
    has_store = any(_has_store(one / HIDDEN) for one in marked)
    drives = folders.minio_drives(one / HIDDEN for one in marked)
    if not has_store and (plain or not drives):
        if arguments.dry_run:
            raise Complaint("--dry-run needs the drives of a MinIO.")
        return Switch(list(named))
    switch = Switch([one if one in plain else one / HIDDEN for one in named], True)
    homes = _homes(home, [*plain, *(one / HIDDEN for one in marked)])
    state = next(filter(None, map(folders.state_in, homes)), None)
    if is_listed and (not has_store or state not in (None, State.CONVERTED)):
        raise Complaint(
            "A cluster cannot serve MinIO's drives. If they are those of one host, name the"
            " directories, and run `objstore volume convert`. Otherwise import from MinIO."
        )
    starts_over = state is State.OUTDATED_UNUSED or (
        state is State.OUTDATED and arguments.minio_changes == "use"
    )
    if arguments.dry_run or starts_over or not has_store:
        options = {"accepted": arguments.accept_unreadable, "is_dry": arguments.dry_run}
        switch.variables = _in_child("check", drives, minio, home or named[0] / HIDDEN, **options)
        if arguments.dry_run:
            sys.exit(0)
        if starts_over:
            _set_aside(marked, homes, has_others=bool(home or plain))
    elif (saved := _variables_in(homes)) is not None:
        switch.variables = saved
    elif drives:
        switch.variables = _in_child("variables", drives, minio)
    return switch


def _outside_hidden(named: Sequence[Path], home: Path | None) -> Sequence[Path]:
    """The start commands in a switched store's messages name its hidden folders."""
    hidden = [one for one in named if one.name == HIDDEN]
    if hidden and any(map(folders.state_in, _homes(home, probe.responsive(hidden)))):
        return [one.parent if one in hidden else one for one in named]
    return named


def _homes(given: Path | None, directories: Sequence[Path]) -> list[Path]:
    return [given] if given else [one / name for one in directories for name in ("", contents.HOME)]


def _smaller_reserves(drives: Sequence[Path]) -> dict[str, RawValue]:
    """On a small disk, the usual reserve would take the room that the conversion works in."""
    disks = [shutil.disk_usage(one) for one in probe.responsive(drives) if strict_paths.exists(one)]
    usual = partial(drive_reserve, fraction=config().nodes.reserve_fraction, reserve_bytes=None)
    short = [one.total for one in disks if one.free < 2 * usual(one.total) + _LEAST_RESERVE]
    if not short:
        return {}
    reserve = max(_LEAST_RESERVE, min(min(short) // 50, 2 << 30))
    values = {
        "OBJSTORE_NODES_RESERVE_FRACTION": 0.02,
        "OBJSTORE_NODES_RESERVE_BYTES": reserve,
        "OBJSTORE_DATABASE_RESERVE_BYTES": reserve // 2,
    }
    return {name: RawValue(str(value), name) for name, value in values.items()}


def _has_store(directory: Path) -> bool:
    drives = [directory, directory / contents.DRIVE]
    return contents.holds_store(directory) or bool(location.formatted(drives))


def _variables_in(homes: Sequence[Path]) -> dict[str, str] | None:
    return next((one for one in map(folders.variables_in, homes) if one is not None), None)


def _set_aside(marked: Sequence[Path], homes: Sequence[Path], *, has_others: bool) -> None:
    """The folder with the home goes last, so that an interrupted attempt is repeated."""
    if any(map(locks.has_runner, homes)):
        raise Complaint("The store is running. Stop it first.")
    if has_others or ((recorded := location.newest(homes)) and recorded.database_server):
        raise Complaint(
            f"To switch again, rename {HIDDEN} on each of MinIO's drives, and start with an empty"
            " home and database, and without other drives."
        )
    name = f"{HIDDEN}-before-{clock.now():%Y%m%dT%H%M%SZ}"
    for drive in sorted(marked, key=lambda one: strict_paths.exists(one / HIDDEN / contents.HOME)):
        if strict_paths.exists(drive / HIDDEN):
            (drive / HIDDEN).rename(drive / name)
            sync_directory(drive)
            sys.stdout.write(f"The former store is kept in {drive / name}.\n")


def _in_child(function: str, *arguments: Any, **options: Any) -> dict[str, str] | None:
    """The runner stays small, so a child loads Django and the reader."""
    reading, writing = os.pipe()
    sys.stdout.flush()
    if not (pid := os.fork()):
        try:
            try:
                module = import_module("objstore_site.server.minio_check")
                result = getattr(module, function)(*arguments, **options)
            except (Complaint, OSError) as why:
                result = str(why)
            with open(writing, "wb") as pipe:
                pickle.dump(result, pipe)
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(writing)
    with open(reading, "rb") as pipe:
        content = pipe.read()
    os.waitpid(pid, 0)
    answer = pickle.loads(content) if content else "The check of MinIO's volume did not finish."
    if isinstance(answer, str):
        raise Complaint(f"{answer} Nothing was changed.")
    return None if answer is None else dict(answer)
