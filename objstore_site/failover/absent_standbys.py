"""Holds collection while a standby is away that may have the only copy of the last commits.

A former primary that starts again may have lost the end of its WAL, and only the standbys that
confirmed it can tell. Those that do not answer are named in a setting of PostgreSQL. Patroni gives
it to every member, and `history_is_in_doubt()` reads it. See `stranded.py` for their return.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping

from objstore_site.failover.etcd import LEADER, PATRONI_CONFIG, SYNC, Entry, Etcd, parsed
from objstore_site.failover.reports import Report

log = logging.getLogger("objstore_site.ha.guards")

SETTING = "objstore.absent_standbys"


def unrecorded(name: str, keys: Mapping[str, Entry], reports: Mapping[str, Report]) -> set[str]:
    """The silent voters that must be recorded before this host's Patroni starts."""
    sync, leader = parsed(keys, SYNC), keys.get(LEADER, Entry(b"", 0)).value.decode()
    roster = reports[name].roster
    if roster.anchor or sync.get("leader") != name or leader not in ("", name):
        return set()
    voters = set((sync.get("sync_standby") or "").split(","))
    return (voters & {host.name for host in roster.members}) - reports.keys() - recorded(keys)


async def record(etcd: Etcd, keys: Mapping[str, Entry], names: set[str]) -> None:
    """Add these names."""
    if await _write(etcd, keys, recorded(keys) | names):
        log.warning("Collection is held until these standbys return: %s", sorted(names))


async def release(
    etcd: Etcd, keys: Mapping[str, Entry], own: Report, reports: Mapping[str, Report]
) -> None:
    """On the primary: drop the names of those that follow it, or are no longer members."""
    if not (names := recorded(keys)):
        return
    # A standby that has diverged also streams for moments, on its own timeline.
    following = {
        one.name
        for one in own.standbys
        if one.is_streaming and not one.is_catching_up and one.name in reports
        if reports[one.name].wal_timeline == own.wal_timeline
    }
    absent = {host.name for host in own.roster.members} - following - {own.profile.name}
    if names - absent and await _write(etcd, keys, names & absent):
        log.info("Collection no longer waits for these standbys: %s", sorted(names - absent))


def recorded(keys: Mapping[str, Entry]) -> set[str]:
    """The standbys for which collection is held."""
    parameters = parsed(keys, PATRONI_CONFIG).get("postgresql", {}).get("parameters", {})
    return set(filter(None, parameters.get(SETTING, "").split(",")))


async def _write(etcd: Etcd, keys: Mapping[str, Entry], names: set[str]) -> bool:
    settings = parsed(keys, PATRONI_CONFIG)
    parameters = settings.setdefault("postgresql", {}).setdefault("parameters", {})
    parameters.pop(SETTING, None)
    if names:
        parameters[SETTING] = ",".join(sorted(names))
    revision = keys.get(PATRONI_CONFIG, Entry(b"", 0)).revision
    return await etcd.swap(PATRONI_CONFIG, revision, json.dumps(settings).encode())
