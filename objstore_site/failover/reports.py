"""What agents tell each other, and the view of the cluster that each leaves for its own host."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import msgspec

from objstore_core.base import clock
from objstore_site.failover.roster import Profile, Roster
from objstore_site.failover.rotation import Progress
from objstore_site.locks import has_runner_exited
from objstore_site.system.network import bracketed

# An agent writes its view about once a second.
_STALE_AFTER_S = 15.0
# They complete the sentence "The disk ...".
HANGS, FAILS, IS_FULL = "hangs", "takes no writes", "is full"
CANNOT_PAUSE = "This host could not pause, because it cannot write to"


class Standby(msgspec.Struct, frozen=True, kw_only=True):
    """A row of the primary's `pg_stat_replication`."""

    name: str
    is_streaming: bool
    is_synchronous: bool
    lag_bytes: int
    lag_s: float
    # It has not replayed all that was written before the set of synchronous standbys last changed.
    is_catching_up: bool = False


class Health(msgspec.Struct, frozen=True, kw_only=True):
    """What a host's probes have found."""

    # By the name of a member, this one included: the first test of it that fails.
    faults: dict[str, str] = {}
    # What this host's database is doing, or waiting for, while it does not stream.
    activity: str = ""
    # Of this member, and of those that it tests because they run an earlier release.
    etcd_versions: dict[str, str] = {}
    postgres_version: str = ""
    # Whether PostgreSQL must be restarted for a changed setting.
    needs_restart: bool = False
    # By the name of another member: what its watchdog says of its disk.
    disk_faults: dict[str, str] = {}
    # The silent hosts whose address serves another store.
    other_stores: tuple[str, ...] = ()


class Report(msgspec.Struct, frozen=True, kw_only=True):
    """One host's state. Agents exchange reports, so each learns the other's."""

    profile: Profile
    roster: Roster
    # Empty up to 0.5.0.
    release: str = ""
    is_primary: bool = False
    is_streaming: bool = False
    has_quorum: bool = False
    has_etcd_data: bool = False
    is_paused: bool = False
    # Whether `patronictl pause` is in force.
    is_failover_paused: bool = False
    # Only from members: the hosts that they have fresh reports of.
    hears: tuple[str, ...] = ()
    # Only from the primary.
    standbys: tuple[Standby, ...] = ()
    oldest_wal_lsn: int = 0
    # The etcd revision of a leader key whose holder refuses all connections from this host.
    dead_leader: int = 0
    # When this host last knew of a primary, and when its own database was last up to date.
    primary_seen_at: float = 0.0
    current_at: float = 0.0
    # How far this host's copy of this epoch's database has got, even while PostgreSQL is stopped.
    # Both are 0 if it has none, or runs a release that does not say.
    wal_timeline: int = 0
    wal_lsn: int = 0
    # Where the WAL of a copy ends that cannot start, because its control file is damaged.
    unusable_wal: tuple[int, int] | None = None
    # Whether it runs as a standby, and has reached that position.
    has_replayed_its_wal: bool = False
    # None from a release that makes no probes.
    health: Health | None = None
    # Whether it is this host's turn to be cloned again.
    is_cloning: bool = False
    # Whether its standby does not stream, and may have commits that the primary lacks.
    awaits_comparison: bool = False
    # False from a release that does not compare its copy with the primary.
    can_compare: bool = False
    # The password that this host's servers run with. None from a release that cannot rotate it.
    password: Progress | None = None
    # What a check has found in this host's copy of the database.
    damage: str = ""
    # Only from the primary: how its damage is repaired, and whether it has passed its last check.
    repair_advice: str = ""
    is_verified: bool = False
    verified_at: float = 0.0
    # Only from the primary: whether a check of all its pages is due or running.
    is_checking: bool = False
    # Whether its disk takes writes and has room, and whether it has not been slow lately either.
    can_write: bool = False
    is_steady: bool = False


class View(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster as this host sees it. `primary` and `redis` are host names, or empty."""

    written_at: float
    roster: Roster
    up: tuple[str, ...]
    # The hosts whose etcd requests succeed.
    with_quorum: tuple[str, ...]
    primary: str
    redis: str
    standbys: tuple[Standby, ...]
    is_failover_paused: bool = False
    # By the name of the host that made the probes.
    health: dict[str, Health] = {}
    # Whether the runner should stop this standby for the sake of its clone.
    wants_stop_for_clone: bool = False
    is_cloning: bool = False
    is_primary_damaged: bool = False
    is_primary_checking: bool = False
    repair_advice: str = ""
    # Whether the runner should begin to rebuild this host's damaged primary.
    wants_rebuild: bool = False
    # Whether Patroni must not start yet, because it could promote an outdated copy.
    holds_patroni: bool = False
    # Whether this host's start command lists this host, and no other.
    lists_only_itself: bool = False


def outdated_hosts(reports: Mapping[str, Report]) -> list[str]:
    """The hosts that could not start again on this release's database. A recovery restarts all."""
    return sorted(name for name, report in reports.items() if not report.release)


def can_hand_over(primary: Report) -> bool:
    """Whether the most advanced synchronous standby has every acknowledged commit.

    A standby that has just left may be the only one that confirmed the last commits.
    """
    return any(
        one.is_streaming and one.is_synchronous and not one.is_catching_up
        for one in primary.standbys
    )


def health_of(reports: Mapping[str, Report]) -> dict[str, Health]:
    return {name: report.health for name, report in reports.items() if report.health is not None}


def disk_faults_of(health: Mapping[str, Health]) -> dict[str, str]:
    return {name: fault for one in health.values() for name, fault in one.disk_faults.items()}


def agent_url(profile: Profile) -> str:
    return f"https://{bracketed(profile.address)}:{profile.agent_port}"


def view_file(home: Path) -> Path:
    return home / "run" / "cluster.json"


def read_view(home: Path) -> View | None:
    """None unless this home's agent is running."""
    try:
        view = msgspec.json.decode(view_file(home).read_bytes(), type=View)
    except OSError, msgspec.DecodeError:
        return None
    is_fresh = abs(clock.timestamp() - view.written_at) < _STALE_AFTER_S
    return view if is_fresh and not has_runner_exited(home) else None
