"""Finds the facts of a start on disk. It needs no database, and leaves nothing behind."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from objstore_core.base import clock
from objstore_core.base.config import Config
from objstore_core.base.io import strict_paths
from objstore_site.home import contents, location, membership
from objstore_site.home.directory import Home
from objstore_site.home.location import Location
from objstore_site.startup import copies, database_files, drive_survey, small_files
from objstore_site.startup.facts import (
    ClockFacts,
    DatabaseFacts,
    DriveState,
    Facts,
    HomeFacts,
    Invocation,
    KeyFacts,
    Server,
)
from objstore_site.system import privileges
from storage_nodes.node.identity import IDENTITY
from storage_nodes.volumes import mounts, volume


def gather(config: Config, invocation: Invocation) -> Facts:
    """Look at the home and the drives. A disk that fails or hangs is a fact like any other."""
    further = drive_survey.further(config, invocation.drives)
    given = [path for path in invocation.drives if path not in further]
    home, relocation = Home(config.home), copies.find(config.home, given)
    survey = drive_survey.take(config, given, relocation)
    present = [one.path for one in survey.drives if one.state is DriveState.PRESENT]
    responsive = [one.path for one in survey.drives if one.state is not DriveState.FAILING]
    recorded = survey.recorded
    here = recorded if recorded and recorded.home.path == os.path.realpath(home.path) else None
    return Facts(
        invocation=replace(invocation, drives=survey.given, further_drives=further),
        home=HomeFacts(
            path=home.path,
            is_new=location.read(home.path) is None,
            is_cluster_member=membership.read(home.path) is not None,
            is_founding=os.path.exists(home.path / membership.FOUNDING_FILE),
            missed_cluster=_missed_cluster(config, present),
            unmounted_at=_missing_mount(home.path, here),
            moved_from=relocation.former if relocation else None,
            disputed_drives=relocation.disputed if relocation else (),
            copy=copies.describe(config, relocation) or copies.of_drives(home.path, present),
        ),
        recorded=recorded,
        corrected_layout=survey.corrected_layout,
        damaged_files=small_files.find_damaged(home.path, present),
        volumes={path: volume.describe(path) for path in (home.path, *responsive)},
        drives=survey.drives,
        keys=KeyFacts(
            are_in_home=os.path.exists(config.nodes.key_file),
            are_on_drives=any(os.path.exists(path / contents.KEYS_FILE) for path in present),
            has_secret=_has_secret(config, present),
        ),
        database=_database(config, here),
        clock=ClockFacts(now=clock.timestamp(), last_write=_last_write(home, present)),
    )


def _missed_cluster(config: Config, present: Sequence[Path]) -> str:
    if not (named := config.cluster.id.strip().lower()):
        return ""
    files = (config.nodes.key_file, *(path / IDENTITY for path in present))
    is_ours = next(filter(None, map(location.cluster_of, files)), None) == named
    return "" if is_ours and membership.read(config.home) else named


def _has_secret(config: Config, present: Sequence[Path]) -> bool:
    if config.cluster.secret_key or config.crypto.keys_passphrase_file:
        return True
    return not os.path.exists(config.nodes.key_file) and drive_survey.opens_keys(config, present)


def _missing_mount(home: Path, recorded: Location | None) -> str:
    if recorded and recorded.home.is_unmounted():
        return recorded.home.mount
    return mounts.missing_from_fstab(home)


def _database(config: Config, recorded: Location | None) -> DatabaseFacts:
    home, member = Home(config.home), membership.read(config.home)
    found = DatabaseFacts(serves_outdated=config.database.serve_outdated)
    if member is not None and member.uses_cluster_database(config.database.url):
        return replace(found, server=Server.CLUSTER)
    if config.database.url:
        return replace(found, server=Server.EXTERNAL)
    data = home.database
    has_own_disk = recorded is not None and recorded.database.mount != recorded.home.mount
    if recorded and has_own_disk and recorded.database.is_unmounted():
        found = replace(found, unmounted_at=recorded.database.mount)
    if not database_files.is_private(data):  # trying writes, so it would hang on a frozen disk
        tried = volume.capabilities(data.parent, privileges.expected_owner())
        found = replace(found, is_private=False, capabilities=tried)
    return replace(
        found,
        exists=os.path.exists(data / "PG_VERSION") or database_files.is_incomplete(data),
        has_predecessor=any(strict_paths.glob(home.path, "postgresql.*")),
        live_copy=database_files.live_copy(home),
        damage="Its file PG_VERSION is missing." if database_files.is_incomplete(data) else "",
    )


def _last_write(home: Home, drives: Sequence[Path]) -> float | None:
    marks = (drive / drive_survey.HISTORY_MARK for drive in drives)
    times = []
    for file in (home.database / "global/pg_control", *marks):
        with suppress(OSError):
            times.append(file.stat().st_mtime)
    return max(times, default=None)
