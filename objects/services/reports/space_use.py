"""Where the bytes on the store's disks are. Nodes measure the files, and rows divide the shards."""

from __future__ import annotations

import asyncio
from collections import Counter
from dataclasses import dataclass
from typing import Any

from objstore_core.base.config import config
from objstore_core.base.errors import StoreError
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from storage_nodes.cluster import space
from storage_nodes.cluster.retired import current_nodes
from storage_nodes.cluster.status_text import size_text
from storage_nodes.maintenance.layouts import NEEDED
from storage_nodes.node.keyfile import load
from storage_nodes.stores.http import HttpNode

_TIMEOUT_S = 30.0
_NOW = "`objstore cluster reclaim` frees it now."
_LINES = {
    "live": ("Live data", "Delete objects."),
    "old_versions": ("Old versions", "Delete them, or let a lifecycle rule expire them."),
    "uploads": (
        "Open uploads",
        "They are aborted after {upload_ttl} without a new part, or by a rule.",
    ),
    "redundancy": ("Redundancy", "It goes with its data, and depends on the storage policy."),
    "garbage": ("Garbage", f"It is compacted as it grows or the disk fills. {_NOW}"),
    "overhead": ("Packs and headers", "Open packs return their unused space when they are sealed."),
    "trash": ("Trash", f"It goes after {{trash}}, or as the disk fills. {_NOW}"),
    "quarantine": ("Quarantine", "A recovery kept it. Delete each drive's `quarantine` when done."),
    "journal": ("Journal", "Old files go after two newer snapshots."),
    "backups": ("Database backups", "They expire after `OBJSTORE_BACKUP_KEEP_S`."),
    "database": ("Database", "It reuses the space of deleted rows and old WAL."),
    "logs": ("Logs", "They are rotated by size."),
    "other": (
        "Other files",
        "These are the ballast, keys and any `postgresql.*` that a recovery kept.",
    ),
    "other_programs": ("Other programs", "These files are outside the store's directories."),
    "reserve": ("Reserve", "It stays free for the journal, the database and compaction."),
}
# For a sample of segments: the bytes in use, and the shares of their first extents by owner.
_SAMPLE = f"""
SELECT greatest(size, used)::float8, used::float8, packing, width, old, uploading, segments
  FROM (SELECT id, size, count(*) OVER () AS segments,
               coalesce(stored_size::float8 / nullif(size, 0), 1) AS packing,
               cardinality(array_remove(drives, 0))::float8 / {NEEDED} AS width
          FROM segment WHERE state <> 'dead' ORDER BY uuid_hash(id) LIMIT {space.SAMPLE}) s,
       LATERAL (SELECT coalesce(sum(bytes), 0) AS used FROM (
           SELECT DISTINCT "offset", coalesce(record_size, length) AS bytes
             FROM extent WHERE segment_id = s.id) referenced) named,
       LATERAL (SELECT coalesce(sum(length) FILTER (WHERE NOT is_latest)
                                / nullif(sum(length), 0), 0)::float8 AS old,
                       coalesce(sum(length) FILTER (WHERE part_id IS NOT NULL)
                                / nullif(sum(length), 0), 0)::float8 AS uploading
                  FROM (SELECT length, part_id,
                               (SELECT is_latest FROM version WHERE id = version_id)
                          FROM extent WHERE segment_id = s.id
                         ORDER BY hashint8(id) LIMIT 300) drawn) owners
"""
_SIZES = "SELECT sum(size)::float8 FROM segment WHERE state <> 'dead'"


@dataclass(frozen=True)
class Line:
    """`freed` says when these bytes go, or how to free them."""

    use: str
    title: str
    bytes: int
    freed: str


@dataclass(frozen=True)
class SpaceUse:
    """The fields are those of `cluster space --json`. The lines and `free_bytes` fill the disks."""

    lines: list[Line]
    store_bytes: int  # without other programs and the reserve
    free_bytes: int
    size_bytes: int
    estimated: bool
    unmeasured_nodes: list[str]

    @property
    def summary(self) -> str:
        """The total, and how far it can be trusted."""
        text = f"The store takes {size_text(self.store_bytes)} of {size_text(self.size_bytes)},"
        text += f" and {size_text(self.free_bytes)} are free."
        if self.estimated:
            text += " Some figures are estimated from a sample."
        if self.unmeasured_nodes:
            text += f" Some files of {', '.join(self.unmeasured_nodes)} could not be measured."
        return text

    def to_text(self) -> str:
        """A table for people."""
        rows = (f"{one.title:<18}{size_text(one.bytes):>10}  {one.freed}" for one in self.lines)
        return "\n".join([*rows, "", self.summary])


def measure() -> SpaceUse:
    """Asks every node. One that is down, or runs an earlier release, is named instead."""
    nodes = list(current_nodes().order_by("name"))
    running = {one.name: one.address for one in nodes if one.state == "up" and one.last_seen}
    answers = asyncio.run(_ask_all(running)) if running else {}
    entries = {
        (answer["host"], one["device"], one["inode"], one["kind"]): one
        for answer in answers.values()
        for one in answer["entries"]
    }
    disks = {key[:2]: one for key, one in entries.items()}.values()
    sizes: Counter[str] = Counter()
    for one in entries.values():
        sizes[one["kind"]] += one["bytes"]
    store_bytes = sizes.total()
    shards, is_sampled = divide_shards(sizes["shards"])
    sizes.update(shards, other_programs=max(0, sum(one["used"] for one in disks) - store_bytes))
    sizes["reserve"] = sum(one["size"] - one["used"] - one["free"] for one in disks)
    jobs = config().jobs
    times = {"trash": _period(jobs.trash_s), "upload_ttl": _period(jobs.upload_ttl_s)}
    return SpaceUse(
        [
            Line(use, title, sizes[use], freed.format(**times))
            for use, (title, freed) in _LINES.items()
            if sizes[use] or use != "quarantine"
        ],
        store_bytes,
        sum(one["free"] for one in disks),
        sum(one["size"] for one in disks),
        is_sampled or any(one["estimated"] for one in entries.values()),
        [one.name for one in nodes if not answers.get(one.name, {}).get("complete")],
    )


def divide_shards(measured_bytes: int) -> tuple[dict[str, int], bool]:
    """The parts of the shard files, which add up to what was measured, and whether it sampled."""
    rows = statements.rows(_SAMPLE)
    is_sampled = bool(rows) and rows[0][-1] > len(rows)
    scale = statements.one(_SIZES) / max(1, sum(row[0] for row in rows)) if is_sampled else 1
    parts = dict.fromkeys(("live", "old_versions", "uploads", "redundancy"), 0.0)
    parts["garbage"] = space.retired_bytes()
    for size, used, packing, width, old, uploading, _ in rows:
        stored = scale * packing * min(used, size)
        parts["live"] += stored * max(0, 1 - old - uploading)
        parts["old_versions"] += stored * old
        parts["uploads"] += stored * uploading
        parts["redundancy"] += stored * max(0, width - 1)
        parts["garbage"] += scale * packing * (size - used) * width
    # The files are smaller than their rows say if the file system compresses, or drives are away.
    fit = min(1, measured_bytes / max(1, sum(parts.values())))
    divided = {use: int(size * fit) for use, size in parts.items()}
    return divided | {"overhead": measured_bytes - sum(divided.values())}, is_sampled


async def _ask_all(addresses: dict[str, str]) -> dict[str, Any]:
    secret = load(config().nodes.key_file).secret

    async def ask(name: str) -> Any:
        client = HttpNode(addresses[name], secret=secret, timeout_s=_TIMEOUT_S)
        try:
            return await client.disk_use(name)
        except StoreError:
            return None
        finally:
            await client.close()

    answers = zip(addresses, await asyncio.gather(*map(ask, addresses)), strict=True)
    return {name: answer for name, answer in answers if answer}


def _period(seconds: float) -> str:
    units = (("day", 86400), ("hour", 3600), ("minute", 60))
    name, length = next((one for one in units if seconds and not seconds % one[1]), ("second", 1))
    return counted(round(seconds / length), name)
