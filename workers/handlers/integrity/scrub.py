"""Has the nodes verify their shards, checks parity from their signatures, and repairs damage.

A scheduled pass takes the segments whose last check is older than two thirds of the scrub period,
at a rate that would cover the whole store in the remaining third.
"""

import asyncio
import logging
from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import timedelta
from typing import Any
from uuid import UUID

from objects.services.tiers import upkeep
from objstore_core.base.config import config
from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.base.errors import (
    StoreError,
)
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import REPAIR, SCRUB
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.step import Step
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.erasure.coding import coder
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal.checking.findings import JournalUnreachable
from storage_nodes.maintenance import checks, layouts, rebuild
from storage_nodes.maintenance.layouts import AT_REST, SHARD_BYTES, SegmentRow
from storage_nodes.maintenance.verify.coded import agree, odd_ones
from storage_nodes.maintenance.verify.rows import named_records
from storage_nodes.maintenance.verify.shard import Expected, Verdict
from storage_nodes.salvage import losses
from workers.handlers.integrity import scrub_metadata
from workers.helpers import kept_files, salvaging
from workers.helpers.adoption import layout_of
from workers.helpers.storage import Storage, run, storage
from workers.runtime.context import Context
from workers.runtime.disk_share import REST_FACTOR, DiskShare
from workers.runtime.pacing import DutyCycle, RateLimit
from workers.runtime.registry import handles

log = logging.getLogger(__name__)

# What the rate limit charges at least for a shard: small ones cost seeks and requests.
MIN_SHARD_BYTES = 256 << 10
RECORDS_PER_REQUEST = 50_000
# Further segments are left to their repair jobs.
_MAX_UNDECIDED = 200

_COST = f"""
SELECT coalesce(sum(greatest({SHARD_BYTES}, {MIN_SHARD_BYTES}) * cardinality(drives)), 0)::bigint
  FROM segment WHERE {AT_REST}
"""


@handles(SCRUB)
def scrub(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One pass. Progress counts segments."""
    here, settings = storage(), config().jobs
    began = cursor["began"] if cursor else statements.one("SELECT clock_timestamp()::text")
    if not cursor:
        _include_remote_copies(subject, full=bool(context.detail.get("full")))
    condition, *params = _selection(subject, full=bool(context.detail.get("full")))
    states = "state IN ('open', 'sealed', 'stored')" if subject else AT_REST
    if context.detail.get("full") and not subject:
        states = layouts.HOLDS_DATA
    is_earlier = "(created <= %s OR created > clock_timestamp())"
    selection = (f"{states} AND {is_earlier} AND {condition}", began, *params)
    cursor = cursor or {
        "began": began,
        "after": None,
        "done": 0,
        "total": layouts.count(*selection),
        "cost": 0 if subject else statements.one(_COST),
    }
    needed_rate = 3 * cursor["cost"] / settings.scrub_period_s
    limit, disks = RateLimit(max(settings.scrub_rate, needed_rate)), DiskShare()
    for row in layouts.walk(cursor["after"], *selection):
        undecided = cursor.get("undecided", [])
        if not scrub_segment(row, here) and len(undecided) < _MAX_UNDECIDED:
            cursor = cursor | {"undecided": [*undecided, str(row.id)]}
        done = cursor["done"] + 1
        cursor = cursor | {"after": str(row.id), "done": done}
        step = Step(done=done, total=max(done, cursor["total"]), cursor=cursor)
        cost = max(row.shard_bytes, MIN_SHARD_BYTES) * len(row.drives)
        # Clients go first, unless the period is at stake or a drive or version is in doubt.
        if needed_rate and (rest_s := disks.rest_s()):
            rest_s = min(rest_s, cost / needed_rate - rest_s / REST_FACTOR)
            if rest_s > cost / settings.scrub_rate:  # otherwise the rate limit is enough
                step = replace(step, rest_s=rest_s)
        yield from limit.after(cost, step)
    if cursor.get("undecided") and (subject or context.detail.get("full")):
        for _ in _examine_after_comparison(cursor["undecided"], here, context):
            yield Step(done=cursor["done"], total=cursor["done"], cursor=cursor)
    if not subject:
        checks.forget_deleted()


def _examine_after_comparison(ids: list[str], here: Storage, context: Context) -> Iterator[None]:
    """Absent files count as lost only after a check of the database, so this makes one."""
    if losses.await_comparison(ids):
        try:
            scrub_metadata.scrub(DutyCycle(scrub_metadata.SHARE_OF_TIME, context))
        except (DatabaseDamaged, JournalUnreachable) as error:
            log.warning("Scrub cannot tell whether data is lost", extra={"why": str(error)})
            return
    for row in layouts.segments("id = ANY (%s::uuid[]) AND state <> 'dead'", ids):
        _examine(row, here)
        ids.remove(str(row.id))  # from the cursor
        yield


def _include_remote_copies(subject: str, *, full: bool) -> None:
    """Another job reads them, so that this one never waits for a tier."""
    if subject.startswith("version:"):
        upkeep.request_scrub(UUID(subject.removeprefix("version:")))
    elif full and not subject:
        upkeep.request_scrub()


def _selection(subject: str, *, full: bool) -> tuple[Any, ...]:
    kind, _, name = subject.partition(":")
    if kind == "drive":
        return "drives @> ARRAY[%s::integer]", int(name)
    if kind == "version":
        return "id IN (SELECT segment_id FROM extent WHERE version_id = %s)", UUID(name)
    if full:
        return ("true",)
    due_after = timedelta(seconds=config().jobs.scrub_period_s * 2 / 3)
    return (
        f"({checks.LAST_CHECK} NOT BETWEEN clock_timestamp() - %s AND clock_timestamp()"
        " OR lost_ranges IS NOT NULL)",
        due_after,
    )


def scrub_segment(row: SegmentRow, here: Storage) -> bool:
    """False if it is undecided whether the segment has lost data."""
    expected = Expected(
        policy=row.policy,
        width=len(row.drives),
        size=row.stored_size or row.size,
        unpacked_size=row.size if row.stored_size else 0,
        cell_size=row.cell_size or 0,
        records=() if row.layout == "coded" else named_records(row.id),
    )
    verdicts = run(_verify_all(row, expected, here))
    now = layouts.segment(row.id)
    if now is None or now.state == "dead" or now.epoch != row.epoch:
        return True  # its replacement was verified when it was written
    intact = {index: one for index, one in verdicts.items() if not one.problem}
    is_damaged = any(one.problem and one.problem != "unreachable" for one in verdicts.values())
    is_suspect = now.lost_ranges or (is_damaged and len(intact) < row.rules.needed)
    is_decided = not is_suspect or _examine(now, here)
    for index, verdict in verdicts.items():
        # A copy of an open pack may merely be behind. It stays unverified.
        if verdict.problem and row.state != "open" and now.drives[index] == row.drives[index]:
            _report(row, index, verdict)
    metrics.scrubbed_bytes.add((), row.shard_bytes * len(intact))
    consistent = row.layout != "coded" or _ensure_consistent(now, intact, here)
    answered = all(one.problem != "unreachable" for one in verdicts.values())
    checks.record(
        row,
        intact if consistent else (),
        complete=consistent and answered and row.state != "open",
        inconsistent=not consistent,
    )
    return is_decided


def _examine(row: SegmentRow, here: Storage) -> bool:
    """Bring the record of losses up to date before the scrub is reported as done."""
    if (found := salvaging.examine(row, here)) is None:
        return False
    if row.state == "open":
        layouts.seal(row.id, row.epoch)  # only a sealed pack can be repaired
    elif row.lost_ranges and not found.bounds:
        enqueue(REPAIR, row.id)
    return True


async def _verify_all(row: SegmentRow, expected: Expected, here: Storage) -> dict[int, Verdict]:
    async def verify(index: int) -> Verdict:
        name = ShardName(row.id, row.epoch, index)
        for first in range(0, len(expected.records) or 1, RECORDS_PER_REQUEST):
            part = replace(expected, records=expected.records[first : first + RECORDS_PER_REQUEST])
            try:
                verdict = await here.verify(row.drives[index], name, part)
            except StoreError as error:
                return Verdict("unreachable", error.message)
            if verdict.problem:
                break
        return verdict

    # Repairs are already queued for shards on lost drives.
    indexes = [at for at, drive in enumerate(row.drives) if drive and not here.is_lost(drive)]
    return dict(zip(indexes, await asyncio.gather(*map(verify, indexes)), strict=True))


def _report(row: SegmentRow, index: int, verdict: Verdict) -> None:
    if verdict.problem == "unreachable":
        metrics.scrub_findings.add(("unreachable",))
        return
    state = "missing" if verdict.problem == "missing" else "corrupt"
    metrics.scrub_findings.add((state,))
    layouts.noticed(row, index, state)
    log.warning(
        "Scrub found a damaged shard; a repair is queued",
        extra={"segment": str(row.id), "drive": row.drives[index], "why": verdict.detail},
    )


def _ensure_consistent(row: SegmentRow, intact: Mapping[int, Verdict], here: Storage) -> bool:
    """Whether parity matches data, after rewriting a single shard that contradicts all others.

    The repair job cannot do this: such a shard passes its own checksums.
    """
    code = coder(row.rules.needed, row.rules.parity)
    signatures = {index: bytes.fromhex(one.signature) for index, one in intact.items()}
    if len(signatures) <= code.needed or agree(code, signatures):
        return True
    metrics.scrub_findings.add(("inconsistent",))
    wrong = odd_ones(code, signatures)
    log.error("Parity and data disagree", extra={"segment": str(row.id), "shards": wrong})
    if len(wrong) != 1 or not kept_files.release_name(row, wrong[0], row.drives[wrong[0]], here):
        return False
    trusted = intact.keys() - wrong
    sources = tuple(drive if at in trusted else 0 for at, drive in enumerate(row.drives))
    layout = layout_of(replace(row, drives=sources), here)
    assert isinstance(layout, CodedLayout)
    try:
        run(
            rebuild.restore(layout, {wrong[0]: row.drives[wrong[0]]}, here.stores, in_the_way=wrong)
        )
    except (StoreError, OSError, KeyError) as error:
        log.error("Shard rewrite failed", extra={"segment": str(row.id), "why": str(error)})
        return False
    return True
