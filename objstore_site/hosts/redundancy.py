"""The doctor's check that data and the journal survive the failures that the cluster allows."""

from __future__ import annotations

from collections.abc import Iterator

from buckets.models import Bucket
from objects.models import RemoteCopy
from objects.services.reports import durability_report
from objstore_core.base.config import Config
from objstore_site.system.findings import Finding
from storage_nodes.cluster import default_policy, exposure, holds, lost_data
from storage_nodes.cluster.status_text import size_text
from storage_nodes.node import one_drive
from storage_nodes.policy import policy

_NAMED = 10
_SEE_JOURNAL = "See `objstore jobs list --family journal`, and check that every node takes writes."
_ONE_COPY = "The store keeps one copy, with no redundancy: damage is detected but not repaired."
_ADD_REDUNDANCY = (
    "Unless the disk is redundant itself, add another with `objstore drive add PATH`, or start with"
    " `--erasure-coding`."
)
_PROTECT = (
    "Wait for the `repair`, `rebalance` and `reencode` jobs if there are any. Otherwise add drives"
    " or hosts, or run `objstore tier reencode BUCKET --storage-policy default`. Parts keep"
    " their policy until their multipart upload is completed or aborted."
)


def check(config: Config) -> Iterator[Finding]:
    """Findings about the journal, stored data and the policies of future writes."""
    if hold := holds.current():
        yield Finding(hold.problem, hold.fix, "error" if hold.is_critical else "warning")
    if (lost := lost_data.counts())["segments"]:
        yield Finding(*lost_data.advice(lost))
    has_nodes = exposure.host_count() > 1
    yield from _journal(has_nodes)
    if one_drive.is_marked(config.home) and default_policy.current() == "rep-1":
        yield Finding(_ONE_COPY, _ADD_REDUNDANCY, "warning")
    else:
        yield from _stored_data(has_nodes)
        yield from _policies()
    yield from _remote_tiers()


def _stored_data(has_nodes: bool) -> Iterator[Finding]:
    if size_and_names := _exposed("drives"):
        yield Finding(f"Data has no redundancy: {size_and_names}.", _PROTECT, "warning")
    elif has_nodes and (size_and_names := _exposed("nodes")):
        problem = f"Data would not survive the loss of a node: {size_and_names}."
        yield Finding(problem, _PROTECT, "warning")


def _remote_tiers() -> Iterator[Finding]:
    damaged = RemoteCopy.objects.filter(state=RemoteCopy.State.LIVE).exclude(problem="")
    for tier in damaged.values_list("tier_id", flat=True).distinct():
        yield Finding(
            f"The remote tier {tier} has damaged or missing data.",
            "`objstore tier problems` names the objects.",
        )


def _journal(has_nodes: bool) -> Iterator[Finding]:
    spare = exposure.of_journal()
    if spare["drives"] is None:
        problem = "The journal has no snapshot yet, so a lost database could not be rebuilt."
        yield Finding(problem, _SEE_JOURNAL, "warning")
    elif spare["drives"] < 0:
        problem = "A journal file has no readable copy, so a lost database could not be rebuilt."
        yield Finding(problem, _SEE_JOURNAL)
    elif has_nodes and spare["nodes"] == 0:
        yield Finding("Part of the journal is on one node only.", _SEE_JOURNAL, "warning")


def _exposed(domain: str) -> str:
    size_bytes, buckets = durability_report.exposed(domain)
    if buckets:
        return f"{size_text(size_bytes)} in {_listed(buckets)}"
    return size_text(size_bytes) if size_bytes else ""


def _policies() -> Iterator[Finding]:
    default = policy(default_policy.current())
    if default.parity == 0:
        yield Finding(
            f"New buckets get {default.name}, which has no redundancy.",
            "Add a drive or a host. If you chose the policy, run `objstore cluster default-policy"
            " auto`.",
            "warning",
        )
        return
    in_use = Bucket.objects.values_list("storage_policy", flat=True).distinct()
    single = [name for name in in_use if policy(name).parity == 0]
    buckets = Bucket.objects.filter(storage_policy__in=single).order_by("name")
    if names := list(buckets.values_list("name", flat=True)):
        yield Finding(
            f"New objects have no redundancy in {_listed(names)}.",
            "Run `objstore bucket set BUCKET --storage-policy default`.",
            "warning",
        )


def _listed(buckets: list[str]) -> str:
    more = f" and {len(buckets) - _NAMED} more" if len(buckets) > _NAMED else ""
    return f"the bucket{'' if len(buckets) == 1 else 's'} {', '.join(buckets[:_NAMED])}{more}"
