"""The node protocol's `verify` operation: checks one shard where it is stored."""

from collections.abc import Sequence
from dataclasses import dataclass
from uuid import UUID

from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.erasure.signature import Signature
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance.copies import Record, end_of
from storage_nodes.maintenance.verify import coded, copies
from storage_nodes.maintenance.verify.findings import Kind, Readable, Throttle
from storage_nodes.policy import MAX_WIDTH, policy


@dataclass(frozen=True, kw_only=True)
class Expected:
    """What the database says about a shard's segment. `cell_size` is 0 for a replicated one."""

    policy: str
    width: int
    size: int
    cell_size: int
    records: Sequence[Record] = ()
    unpacked_size: int = 0  # of a compressed segment, whose `size` is that of the stored bytes


@dataclass(frozen=True)
class Verdict:
    """The result for one shard. An intact coded shard has a signature, in hexadecimal."""

    problem: Kind | None = None
    detail: str = ""
    signature: str = ""


async def check(drive: Readable, cluster: UUID, name: ShardName, expected: Expected) -> Verdict:
    """Read the whole shard, or the given records of a copy."""
    if not name.index < expected.width <= MAX_WIDTH:
        raise ValueError("the shard's index does not fit the segment's width")
    drives = [1] * expected.width
    signature = Signature()
    if expected.cell_size:
        layout = CodedLayout(
            cluster=cluster,
            segment=name.segment,
            epoch=name.epoch,
            policy=policy(expected.policy),
            cell_size=expected.cell_size,
            size=expected.size,
            unpacked_size=expected.unpacked_size,
            drives=drives,
        )
        found = await coded.check(
            layout, lambda _: drive, Throttle(), [name.index], signature.update
        )
    else:
        replicated = copies.Replicated(
            cluster=cluster,
            segment=name.segment,
            epoch=name.epoch,
            drives=drives,
            records=expected.records,
            due=[end_of(expected.records)] * expected.width,
        )
        found = await copies.check(replicated, lambda _: drive, Throttle(), [name.index])
    if found:
        return Verdict(found[0].kind, found[0].detail)
    return Verdict(signature=signature.digest().hex() if expected.cell_size else "")
