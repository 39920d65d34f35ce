"""Holds collection while a member is away that may have the only copy of the last commits.

A member that starts again may have lost the end of its WAL. The other copy of a primary's is on a
voter, and that of a voter's is on the last primary. A setting of PostgreSQL names those members.
Patroni gives it to all, and `history_is_in_doubt()` reads it. See `stranded.py` for their return.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping

from objstore_site.failover.etcd import LEADER, PATRONI_CONFIG, SYNC, Entry, Etcd, parsed
from objstore_site.failover.reports import Report

log = logging.getLogger("objstore_site.ha.guards")

SETTING = "objstore.awaited_members"


def unrecorded(name: str, keys: Mapping[str, Entry], reports: Mapping[str, Report]) -> set[str]:
    """The members that must be recorded before this host's Patroni starts."""
    sync, leader = parsed(keys, SYNC), keys.get(LEADER, Entry(b"", 0)).value.decode()
    own, last = reports[name], sync.get("leader")
    voters = set((sync.get("sync_standby") or "").split(","))
    if own.roster.anchor or leader not in ("", last):
        return set()
    if name == last:
        names = voters - reports.keys()
    else:
        names = {last} if name in voters and _may_be_ahead(reports.get(last), own) else set()
    return (names & {host.name for host in own.roster.members}) - recorded(keys)


def _may_be_ahead(last: Report | None, own: Report) -> bool:
    """Patroni promotes a standby even if the last primary answers with a later position."""
    if last is None or last.is_primary:
        return last is None
    return not last.wal_lsn or (last.wal_timeline, last.wal_lsn) > (own.wal_timeline, own.wal_lsn)


async def record(etcd: Etcd, keys: Mapping[str, Entry], names: set[str]) -> None:
    """Add these names."""
    if await _write(etcd, keys, recorded(keys) | names):
        log.warning("Collection is held until these members return: %s", sorted(names))


async def release(
    etcd: Etcd, keys: Mapping[str, Entry], own: Report, reports: Mapping[str, Report]
) -> None:
    """On the primary: drop the names of all that will not drop their own after a comparison."""
    if names := recorded(keys):
        outdated = {name for name, one in reports.items() if not one.can_compare}
        standbys = {host.name for host in own.roster.members} - {own.profile.name}
        await drop(etcd, keys, names - (standbys - outdated))


async def drop(etcd: Etcd, keys: Mapping[str, Entry], names: set[str]) -> None:
    """Remove these names."""
    if names and await _write(etcd, keys, recorded(keys) - names):
        log.info("Collection no longer waits for these members: %s", sorted(names))


def recorded(keys: Mapping[str, Entry]) -> set[str]:
    """The members for which collection is held."""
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
