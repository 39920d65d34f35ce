"""Lets the database fail over although no standby was streaming when the primary was lost.

Patroni then lists no voters in its `sync` key, and promotes nobody. But every acknowledged commit
is on at least one of the other members (see `strictness.py`), which is just what that key says
when it lists them all. With such a key, Patroni hears every one and promotes the most advanced.
"""

from __future__ import annotations

import json
import logging
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from msgspec.structs import replace

from objstore_core.base.io import strict_paths
from objstore_site.embedded import wal
from objstore_site.failover import strictness
from objstore_site.failover.etcd import (
    HISTORY,
    LEADER,
    PATRONI_CONFIG,
    STATUS,
    STRICT,
    SYNC,
    Entry,
    Etcd,
    parsed,
)
from objstore_site.failover.reports import Report, Standby
from objstore_site.failover.roster import Roster
from objstore_site.failover.selection import MEMBERS
from objstore_site.failover.site import Site

log = logging.getLogger("objstore_site.ha.guards")

# PostgreSQL cuts a longer `application_name` short.
_NAME_LENGTH = 63


async def vouch(
    etcd: Etcd, keys: Mapping[str, Entry], site: Site, roster: Roster, standbys: Iterable[Standby]
) -> None:
    """On the primary: say that its commits always wait, once a standby has all earlier ones.

    An anchor takes the promise back, and a primary of an earlier release never makes it. It is
    also taken back if a replication client that is no member confirms commits, as any may while
    Patroni names no standby.
    """
    sync, record = parsed(keys, SYNC), keys.get(STRICT, Entry(b"", 0))
    has_voter = sync.get("leader") == site.name and sync.get("sync_standby")
    confirming = {one.name for one in standbys if one.is_synchronous}
    strangers = confirming - {host.name[:_NAME_LENGTH] for host in roster.members}
    if roster.anchor or strangers:
        if record.revision:
            if strangers:
                log.warning("Clients that are no members confirm commits: %s", sorted(strangers))
            await etcd.swap(STRICT, record.revision, None)
    elif has_voter and record.value.decode() != site.name and strictness.is_enforced(site):
        await etcd.swap(STRICT, record.revision, site.name.encode())


def as_recorded(
    standbys: Iterable[Standby], keys: Mapping[str, Entry], roster: Roster
) -> tuple[Standby, ...]:
    """A member counts as synchronous only once etcd names it as a voter, so that it can take over.

    PostgreSQL lets it confirm commits a little earlier.
    """
    voters = (parsed(keys, SYNC).get("sync_standby") or "").split(",")
    waiting = {host.name[:_NAME_LENGTH] for host in roster.members if host.name not in voters}
    return tuple(
        replace(one, is_synchronous=False) if one.name in waiting else one for one in standbys
    )


async def restore_voters(
    etcd: Etcd, keys: Mapping[str, Entry], roster: Roster, reports: Mapping[str, Report]
) -> None:
    sync, settings = parsed(keys, SYNC), parsed(keys, PATRONI_CONFIG)
    lost = sync.get("leader")
    if LEADER in keys or not lost or sync.get("sync_standby") or settings.get("pause"):
        return
    is_strict = settings.get("synchronous_mode") == "quorum" and not roster.anchor
    if not (is_strict and keys.get(STRICT, Entry(b"", 0)).value.decode() == lost):
        return
    names = sorted(host.name for host in roster.members if host.name != lost)
    found = [reports[name] for name in names if name in reports]
    if len(found) == len(names) >= MEMBERS - 1 and _are_comparable(found, _timeline(keys)):
        state = {"leader": lost, "quorum": len(names) - 1, "sync_standby": ",".join(names)}
        if await etcd.swap(SYNC, keys[SYNC].revision, json.dumps(state).encode()):
            log.warning("No standby was streaming from %s; the most advanced takes over", lost)


def would_lose_commits(
    name: str, keys: Mapping[str, Entry], reports: Mapping[str, Report], *, is_standby: bool
) -> bool:
    """Whether Patroni, if started on this host, could promote a copy that has gone back in time.

    It trusts the last primary. And the crash recovery of any former one ends a WAL segment, after
    which that copy seems to be ahead. So it starts only once another member has the lease.
    """
    own, leader = reports[name], keys.get(LEADER, Entry(b"", 0)).value.decode()
    is_trusted = name in (leader, parsed(keys, SYNC).get("leader"))
    if own.roster.anchor or own.is_primary or leader not in ("", name):
        return False
    if is_standby and not is_trusted:
        return False
    names = (host.name for host in own.roster.members if host.name != name)
    others = [(one.wal_timeline, one.wal_lsn) for one in map(reports.get, names) if one]
    return not others or max(others) > (own.wal_timeline, own.wal_lsn)


def lacks_recorded_wal(
    name: str, keys: Mapping[str, Entry], reports: Mapping[str, Report], data: Path
) -> bool:
    """Whether etcd shows that this copy has gone back, and another member may have what it lost.

    Such a primary must not lead, and such a standby must not vote for one that lags.
    """
    own, sync, status = reports[name], parsed(keys, SYNC), parsed(keys, STATUS)
    # A lease can outlast its holder.
    leader = reports.get(keys.get(LEADER, Entry(b"", 0)).value.decode())
    if own.roster.anchor or (leader and leader.is_primary):
        return False
    last, voters = (
        sync.get("leader"),
        set(filter(None, (sync.get("sync_standby") or "").split(","))),
    )
    if name == last and voters - reports.keys():
        if own.wal_timeline != _timeline(keys):
            return own.wal_timeline < _timeline(keys)
        # A standby can take the lease without the last WAL, which no commit has waited for.
        lsn = 0 if strict_paths.exists(data / "standby.signal") else status.get("optime", 0)
    elif name in voters and (last not in reports or _is_furthest(last, reports)):
        lsn = status.get("slots", {}).get(_slot_name(name), 0)
    else:
        return False
    end = (own.wal_timeline, own.wal_lsn)
    return lsn > own.wal_lsn and not wal.has_unfinished_record(data, *end, lsn)


def _is_furthest(name: str, reports: Mapping[str, Report]) -> bool:
    positions = {other: (one.wal_timeline, one.wal_lsn) for other, one in reports.items()}
    return positions.pop(name) > max(positions.values())


def _slot_name(member: str) -> str:
    """As Patroni derives it, whose import would cost the agent memory."""
    name = re.sub("[-.]", "_", member.lower())
    return re.sub("[^a-z0-9_]", lambda one: f"u{ord(one[0]):04d}", name)[:_NAME_LENGTH]


def _are_comparable(standbys: list[Report], timeline: int) -> bool:
    """Patroni compares only the LSNs that the running servers give."""
    if not all(one.has_replayed_its_wal for one in standbys):
        return False
    furthest = max(one.wal_lsn for one in standbys)
    # A successor from an earlier timeline would also reuse the number of the lost primary's.
    return all(one.wal_timeline >= timeline for one in standbys if one.wal_lsn == furthest)


def _timeline(keys: Mapping[str, Entry]) -> int:
    """That of the last primary. Each line of the history begins with a timeline that has ended."""
    history = parsed(keys, HISTORY)
    return int(history[-1][0]) + 1 if history else 1
