"""The record of what a start found. Nothing here touches a disk."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from enum import Enum, auto
from pathlib import Path
from typing import Any

from objstore_site.home.location import Location
from storage_nodes.volumes.volume import Capabilities, Volume


@dataclass(frozen=True, kw_only=True)
class Invocation:
    """What the command line said, apart from settings."""

    command: str = "run"
    drives: tuple[Path, ...] = ()
    # New drives for a store that began in one directory. `gather` moves them here from `drives`.
    further_drives: tuple[Path, ...] = ()
    # The directory from which `objstore server` took its certificate.
    certificates: str = ""
    # What the operator accepts of MinIO's volume.
    accepted_unreadable: int = 0
    ignores_minio_changes: bool = False
    # The variables of the settings that were chosen, as opposed to any command's defaults.
    chosen_settings: frozenset[str] = frozenset()


@dataclass(frozen=True, kw_only=True)
class CopyFacts:
    """What a copy of a store has in common with the original."""

    original: Path
    shares_database_files: bool = False
    shares_membership: bool = False
    shares_servers: bool = False


@dataclass(frozen=True, kw_only=True)
class HomeFacts:
    """`is_new` holds until a start has recorded the store's location in this directory."""

    path: Path
    is_new: bool = False
    is_running: bool = False
    is_cluster_member: bool = False
    is_founding: bool = False
    # The cluster that the command names, if this home does not belong to it.
    missed_cluster: str = ""
    # The mount point at which its disk is missing.
    unmounted_at: str = ""
    moved_from: Path | None = None
    copy: CopyFacts | None = None
    # Drives that nobody named, and that may belong to an original at `moved_from`.
    disputed_drives: tuple[Path, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Layout:
    """Where a home's drives are. Without `named` paths, it has drives inside itself."""

    named: tuple[Path, ...] = ()
    added: dict[str, tuple[Path, ...]] = field(default_factory=dict)
    is_one_drive: bool = False


class DriveState(Enum):
    """What a drive's path leads to."""

    PRESENT = auto()
    FAILING = auto()
    UNMOUNTED = auto()
    OTHER_STORE = auto()
    EMPTY_DISK = auto()
    # No drive, and no evidence that the directory is on a new disk.
    ABSENT = auto()
    # Only the database knows the path, which may even be that of a copy's original.
    NOT_NAMED = auto()


@dataclass(frozen=True, kw_only=True)
class DriveFacts:
    """One configured path. `was_used` says that the store has had a drive there."""

    path: Path
    state: DriveState
    was_used: bool = True
    error_number: int = 0
    unmounted_at: str = ""
    has_journal: bool = False
    is_file_copy: bool = False
    # For a named path that is on the system disk, or would be created.
    warning: str = ""
    # Another home that exists and uses this very drive.
    other_home: Path | None = None
    # The rest is known once the database has been asked.
    number: int | None = None
    is_removed: bool = False
    was_replaced: bool = False


@dataclass(frozen=True, kw_only=True)
class KeyFacts:
    """`has_secret` says that a root password or a passphrase was given, or is not needed."""

    are_in_home: bool = True
    are_on_drives: bool = False
    has_secret: bool = False


class Server(Enum):
    """Who runs PostgreSQL."""

    EMBEDDED = auto()
    EXTERNAL = auto()
    CLUSTER = auto()


class LiveCopy(Enum):
    """Whether the embedded database's files were copied while its server ran."""

    NO = auto()
    NEW = auto()
    # An earlier start merged the drives into it, but could not rebuild it.
    MERGED = auto()


class Comparison(Enum):
    """How the running database relates to this host's drives."""

    MATCHES = auto()
    DIFFERS = auto()
    EMPTY = auto()
    HAS_OTHER_HOSTS = auto()


@dataclass(frozen=True, kw_only=True)
class DatabaseFacts:
    """`damage` is PostgreSQL's description, which is shown but never interpreted."""

    server: Server = Server.EMBEDDED
    serves_outdated: bool = False
    # These describe the embedded server's data directory.
    exists: bool = True
    has_predecessor: bool = False
    is_private: bool = True
    capabilities: Capabilities = field(default_factory=Capabilities)
    unmounted_at: str = ""
    live_copy: LiveCopy = LiveCopy.NO
    damage: str = ""
    # The rest is known once the server runs.
    has_intact_pages: bool = False
    is_rebuilt: bool = False
    # Why a damaged database could not be replaced, and so stays in use.
    unrepaired: str = ""
    comparison: Comparison | None = None
    refuses_requests: bool = False
    other_drives: int = 0


@dataclass(frozen=True, kw_only=True)
class ClockFacts:
    """Unix times: now, and when the store last wrote to its home or a drive."""

    now: float = 0.0
    last_write: float | None = None


@dataclass(frozen=True, kw_only=True)
class Facts:
    """Everything that the plan of a start depends on."""

    invocation: Invocation = field(default_factory=Invocation)
    home: HomeFacts
    # The newest `location.json` of the home and the drives.
    recorded: Location | None = None
    # Set if the home's own record of its drives is lost or outdated.
    corrected_layout: Layout | None = None
    # Identities and markers that can be renewed.
    damaged_files: tuple[Path, ...] = ()
    volumes: dict[Path, Volume] = field(default_factory=dict)
    drives: tuple[DriveFacts, ...] = ()
    keys: KeyFacts = field(default_factory=KeyFacts)
    database: DatabaseFacts = field(default_factory=DatabaseFacts)
    clock: ClockFacts = field(default_factory=ClockFacts)

    @property
    def present(self) -> list[Path]:
        """The paths at which this store's drives respond."""
        return [one.path for one in self.drives if one.state is DriveState.PRESENT]

    @property
    def has_journal(self) -> bool:
        """Whether the drives hold metadata, so that this is not a new store."""
        return any(one.has_journal for one in self.drives)

    @property
    def has_other_hosts(self) -> bool:
        """Whether the store had nodes outside this home when it last ran."""
        return self.recorded is not None and self.recorded.has_other_hosts

    @property
    def recovers_by_itself(self) -> bool:
        """A cluster has its own recovery, and an operator can turn this one off."""
        is_shared = self.home.is_cluster_member or self.has_other_hosts
        return not (is_shared or self.database.serves_outdated)

    @property
    def can_replace_database(self) -> bool:
        """Whether this host may set a damaged database aside, and rebuild it."""
        is_embedded = self.database.server is Server.EMBEDDED
        # A new store gets its journal only after the start.
        has_journal = self.has_journal or self.home.is_running
        return is_embedded and self.recovers_by_itself and has_journal

    def with_database(self, **changes: Any) -> Facts:
        """A copy with other values in `database`."""
        return replace(self, database=replace(self.database, **changes))
