"""How many drives, nodes and zones stored data and the journal can still lose."""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from typing import Any
from uuid import UUID

from django.db.models import Q

from objstore_core.base.errors import (
    InvalidArgument,
)
from objstore_core.django_helpers import statements
from objstore_core.jobs import journal_placement
from storage_nodes.cluster import minio_files
from storage_nodes.cluster.inventory import DriveView
from storage_nodes.cluster.placement import machine_of
from storage_nodes.cluster.redundancy import LOST
from storage_nodes.cluster.tolerance import losses_survived
from storage_nodes.maintenance.layouts import HOLDS_DATA, NEEDED
from storage_nodes.models import Drive, Node, Zone

DOMAINS = ("drives", "nodes", "zones")

# SQL over `segment`: the node of each readable shard. It takes the parameter `Topology.nodes`.
_READABLE = """ARRAY(
    SELECT (%(nodes)s::integer[])[drive] FROM unnest(drives) WITH ORDINALITY AS shard (drive, at)
     WHERE (%(nodes)s::integer[])[drive] > 0
       AND (confirmed IS NULL OR confirmed[at] >= size OR confirmed[at] >= ALL (confirmed))
       AND at - 1 <> ALL (ARRAY(
           SELECT index FROM segment_shard bad WHERE bad.segment_id = segment.id
              AND bad.epoch = segment.epoch AND bad.state <> 'moving'))
     ORDER BY 1)"""
UNREADABLE = f"""
SELECT id FROM segment
 WHERE state IN ('open', 'sealed', 'stored') AND cardinality({_READABLE}) < {NEEDED}
"""
# SQL over `segment`: whether every drive that has not been removed can be asked for its shard.
IS_REACHABLE = """NOT EXISTS (
    SELECT FROM drive d WHERE d.id = ANY (drives) AND d.state <> 'removed'
       AND coalesce((%(nodes)s::integer[])[d.id], 0) = 0)"""
# By domain: the segments with data that are readable now, and would not be after one more loss.
_AT_THE_LIMIT = f"""
SELECT id, size FROM (
    SELECT id, size, {_READABLE} AS readable, {NEEDED} AS needed FROM segment
     WHERE {HOLDS_DATA} AND EXISTS (SELECT FROM extent WHERE segment_id = segment.id) OFFSET 0) one
 WHERE cardinality(readable) - needed BETWEEN 0 AND """
EXPOSED = {
    "drives": f"{_AT_THE_LIMIT} 0",
    "nodes": f"{_AT_THE_LIMIT} (SELECT count(*) - 1 FROM unnest(readable) node"
    " GROUP BY node ORDER BY 1 DESC LIMIT 1)",
}
_ALL = f"SELECT id, size FROM segment WHERE {HOLDS_DATA}"
_OPEN_PACKS = "SELECT id, size FROM segment WHERE state = 'open' AND storage_policy = %(policy)s"


class Topology:
    """The drives that can be read now, less those in `without`."""

    def __init__(self, without: Collection[int] = ()) -> None:
        readable = Drive.objects.filter(node__state=Node.State.UP).exclude(state__in=LOST)
        found = readable.exclude(pk__in=without).values_list("pk", "node__zone", "node__address")
        rows = [(drive, machine_of(zone, address), zone) for drive, zone, address in found]
        # The nodes of one host fail together, so they count as one, numbered after a drive.
        numbers = {node: drive for drive, node, _ in rows}
        by_drive = {drive: numbers[node] for drive, node, _ in rows}
        self.nodes = [by_drive.get(drive + 1, 0) for drive in range(max(by_drive, default=1))]
        self.zones = {numbers[node]: zone for _, node, zone in rows}

    def readable_drives(self) -> set[int]:
        """Their ids."""
        return {drive for drive, node in enumerate(self.nodes, 1) if node}

    def tolerance(self, nodes: Sequence[int], needed: int) -> tuple[int, ...]:
        """Losses of each domain that shards on these nodes survive; -1 if they are too few."""
        spare = len(nodes) - needed
        if spare < 0:
            return -1, -1, -1
        zones = [self.zones[node] for node in nodes]
        return spare, losses_survived(Counter(nodes), spare), losses_survived(Counter(zones), spare)

    def tolerance_of_copies(self, drives: Collection[int]) -> tuple[int, ...]:
        """The same for whole copies on these drives."""
        nodes = [self.nodes[drive - 1] for drive in drives if drive <= len(self.nodes)]
        return self.tolerance([node for node in nodes if node], 1)


def host_count() -> int:
    """How many hosts have drives that can be read now."""
    return len(Topology().zones)


def of_journal(topology: Topology | None = None) -> dict[str, int | None]:
    """The losses after which the database can still be rebuilt from the drives.

    -1 if it cannot be rebuilt now, and None while no snapshot is recorded.
    """
    needed = journal_placement.needed()
    if needed is None:
        return dict.fromkeys(DOMAINS)
    topology = topology or Topology()
    tolerances = [topology.tolerance_of_copies(one.drives) for one in needed]
    return dict(zip(DOMAINS, map(min, zip(*tolerances, strict=True)), strict=True))


def of_store(topology: Topology | None = None) -> dict[str, Any]:
    """`summary` of all data, its tolerance limited by that of the journal, which it includes.

    Only shards make it negative: objects stay readable without the journal.
    """
    topology = topology or Topology()
    return with_journal(summary(topology=topology), topology)


def with_journal(data: dict[str, Any], topology: Topology | None = None) -> dict[str, Any]:
    """`of_store`, given the `summary` of all data."""
    data, journal = with_minio_files(data, topology), of_journal(topology)
    tolerance = {
        name: None if spare is None else min(spare, max(0, journal[name] or 0))
        for name, spare in data["tolerance"].items()
    }
    return data | {"tolerance": tolerance, "journal": journal}


def with_minio_files(
    data: dict[str, Any], topology: Topology | None = None, bucket_id: UUID | None = None
) -> dict[str, Any]:
    """A `summary` that includes the unconverted objects, which have no segments and one host."""
    files = minio_files.current()
    if files is None:
        return data
    size_bytes = minio_files.bytes_in(bucket_id) if bucket_id else files.size_bytes
    # With several erasure sets, too many lost drives do not prove that anything is unreadable.
    spare = max(0, files.spare_drives((topology or Topology()).readable_drives()))
    level = {"drives": spare, "nodes": 0, "zones": 0, "degraded": False}
    level |= {"segments": 0, "size_bytes": size_bytes}
    return data if bucket_id and not size_bytes else data | merged([*data["levels"], level])


def of_open_packs(policy_name: str) -> dict[str, int | None]:
    """What the packs that take this policy's small writes survive; None if none is open."""
    tolerance: dict[str, int | None] = summary(_OPEN_PACKS, policy=policy_name)["tolerance"]
    return tolerance


def summary(
    scope: str = _ALL, *, topology: Topology | None = None, **params: Any
) -> dict[str, Any]:
    """The data at each level of redundancy, weakest first, and what all of it survives.

    `scope` is a query for segment ids and the bytes to count for each.
    """
    topology = topology or Topology()
    rows = statements.rows(
        f"SELECT {_READABLE}, {NEEDED}, cardinality(drives), count(*), sum(bytes)::bigint"
        f" FROM segment JOIN ({scope}) AS scope (id, bytes) USING (id) GROUP BY 1, 2, 3",
        nodes=topology.nodes,
        **params,
    )
    totals: dict[tuple[int, ...], Counter[str]] = {}
    for nodes, needed, width, count, size in rows:
        level = (*topology.tolerance(nodes, needed), len(nodes) < width)
        totals.setdefault(level, Counter()).update(segments=count, size_bytes=size)
    return _summary_of(totals)


def by_disk(drives: Sequence[DriveView], version_id: UUID | None = None) -> list[Any]:
    """All data, or a version's, grouped by how its shards on these drives share disks.

    A row has the policy, the shards on each disk, the shards needed, the segments and their bytes.
    """
    numbers = {one.disk: one.id for one in drives}
    disks = {one.id: numbers[one.disk] for one in drives}
    of_version = "SELECT segment_id, sum(length) FROM extent WHERE version_id = %(id)s GROUP BY 1"
    return statements.rows(
        "SELECT storage_policy,"
        f" ARRAY(SELECT count(*) FROM unnest({_READABLE}) disk GROUP BY disk ORDER BY 1 DESC),"
        f" {NEEDED}, count(*), sum(bytes)::bigint FROM segment"
        f" JOIN ({of_version if version_id else _ALL}) AS scope (id, bytes) USING (id)"
        " GROUP BY 1, 2, 3",
        nodes=[disks.get(drive + 1, 0) for drive in range(max(disks, default=1))],
        id=version_id,
    )


def merged(levels: Iterable[dict[str, Any]]) -> dict[str, Any]:
    """One summary from the levels of several."""
    totals: dict[tuple[int, ...], Counter[str]] = {}
    for one in levels:
        total = totals.setdefault(tuple(one[name] for name in (*DOMAINS, "degraded")), Counter())
        total.update(segments=one["segments"], size_bytes=one["size_bytes"])
    return _summary_of(totals)


def _summary_of(totals: dict[tuple[int, ...], Counter[str]]) -> dict[str, Any]:
    levels = [
        dict(zip((*DOMAINS, "degraded"), level, strict=True), **totals[level])
        for level in sorted(totals)
    ]
    tolerance = {name: min((one[name] for one in levels), default=None) for name in DOMAINS}
    return {"tolerance": tolerance, "levels": levels}


def drives_in(drives: Collection[int], nodes: Collection[str], zones: Collection[str]) -> list[int]:
    """The ids of these drives and of all in these nodes and zones; InvalidArgument if unknown."""
    for kind, unknown in (
        ("drive", set(drives) - set(Drive.objects.values_list("pk", flat=True))),
        ("node", set(nodes) - set(Node.objects.values_list("name", flat=True))),
        ("zone", set(zones) - set(Zone.objects.values_list("name", flat=True))),
    ):
        if unknown:
            raise InvalidArgument(f"There is no {kind} {min(map(str, unknown))}.")
    chosen = Q(pk__in=drives) | Q(node__name__in=nodes) | Q(node__zone__name__in=zones)
    return list(Drive.objects.filter(chosen).order_by("pk").values_list("pk", flat=True))
