"""What connects a bucket to the rest of its cell, and would stop working in another one."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from django.db.models import Q

from buckets import directory
from buckets.configuration.access_logging import BucketLogging
from buckets.models import Bucket, BucketDocument, NamespaceEntry
from objects.values.segment_containers import partners_of
from objstore_core.base.errors import InvalidBucketState
from objstore_features.cdn.models import Attachment
from objstore_features.inventory.models import InventoryReport
from objstore_features.namespace.mirror import large_objects
from objstore_features.replication.models import Link

# How long a command searches a tenant's buckets for manifests.
_SEARCH_S = 10.0


class Tie(NamedTuple):
    # The other bucket's name, if there is one.
    other: str
    text: str


def of(bucket: Bucket, destination: str) -> list[str]:
    """For a move, in words. A tie to a bucket that is already at the destination does not count."""
    ties = [*_needs(bucket), *_is_needed_for(bucket), *_swift_ties(bucket, both_ways=True)]
    return _unmet(bucket, ties, Q(cell=destination))


def of_standby(bucket: Bucket, cell: str, containers: Iterable[str] | None = None) -> list[str]:
    """Why a standby in that cell would not behave like the bucket, in words.

    The `containers` that its large objects use are searched for, unless they are given.
    """
    swift = _swift_ties(bucket) if containers is None else _segment_ties(bucket, containers)
    return _unmet(bucket, [*_needs(bucket), *swift], Q(cell=cell) | Q(standby=cell))


def of_cdn(bucket: Bucket) -> list[str]:
    """The tie that an operator cannot ignore."""
    is_attached = Attachment.objects.filter(bucket_id=bucket.id).exists()
    return ["it is attached to a CDN, which only its present cell can purge"] if is_attached else []


def of_plain_servers(bucket: Bucket) -> list[str]:
    """For a cell of release 0.5.0 or earlier, which does not keep their ids of the versions."""
    plain = Link.objects.filter(bucket=bucket, remote__is_objstore=False)
    return [
        f"until both cells are upgraded, deletes and tags of its versions would not reach {name}"
        for name in sorted(set(plain.values_list("remote__name", flat=True)))
    ]


def require_copyable(bucket: Bucket, cell: str) -> None:
    """Refuse a move or a standby for a reason that an operator cannot override."""
    if of_cdn(bucket):
        raise InvalidBucketState(
            f"A CDN belongs to one cell, so {cell} could not purge it. Detach {bucket.name} from"
            " its CDN first."
        )


def _unmet(bucket: Bucket, ties: list[Tie], is_there: Q) -> list[str]:
    there = NamespaceEntry.objects.filter(is_there, name__in=[one.other for one in ties])
    met = {bucket.name, *(there.values_list("name", flat=True) if ties else ())}
    return list(dict.fromkeys(one.text for one in ties if one.other not in met))


def _needs(bucket: Bucket) -> Iterator[Tie]:
    yield from (Tie(target, text) for _, target, text in _targets(*[Q(bucket=bucket)] * 3))


def _is_needed_for(bucket: Bucket) -> Iterator[Tie]:
    for source, target, text in _targets(
        Q(body__contains=f'"{bucket.name}"'),
        Q(settings__destination_bucket=bucket.name, bucket__in=Bucket.objects.all()),
        Q(destination__endswith=f":{bucket.name}"),
    ):
        if target == bucket.name:
            yield Tie(source, text)


def _targets(logs: Q, reports: Q, links: Q) -> Iterator[tuple[str, str, str]]:
    """Each source and the bucket of this cell that it writes to, also in words."""
    logging = BucketDocument.objects.filter(logs, kind=BucketLogging.KIND)
    for row in logging.select_related("bucket"):
        target = BucketLogging.from_row(row.body, row.bucket.name).target_bucket
        yield row.bucket.name, target, f"{row.bucket} writes access logs to {target}"
    for report in InventoryReport.objects.filter(reports).select_related("bucket"):
        target = report.report.destination_bucket
        yield report.bucket.name, target, f"{report.bucket} writes inventory reports to {target}"
    for link in Link.objects.filter(links, remote=None).select_related("bucket").defer("report"):
        target = link.target_bucket
        yield link.bucket.name, target, f"{link.bucket} replicates to {target}"


def _swift_ties(bucket: Bucket, *, both_ways: bool = False) -> Iterator[Tie]:
    container, deadline = bucket.container_name or bucket.name, time.monotonic() + _SEARCH_S
    others = directory.at_home().filter(tenant_id=bucket.tenant_id).exclude(pk=bucket.pk)
    try:
        if both_ways:
            yield from _segment_ties(bucket, partners_of(container))
        yield from _segment_ties(bucket, large_objects.search(bucket, deadline))
        for other in others if both_ways else ():
            if container in large_objects.search(other, deadline):
                yield Tie(other.name, f"it holds segments of Swift large objects in {other.name}")
    except TimeoutError:
        yield Tie("", "there are too many versions to search them all for Swift large objects")


def _segment_ties(bucket: Bucket, containers: Iterable[str]) -> Iterator[Tie]:
    names = list(containers)
    named = Q(container_name__in=names) | Q(name__in=names, container_name=None)
    for entry in NamespaceEntry.objects.filter(named, tenant_id=bucket.tenant_id) if names else ():
        yield Tie(entry.name, f"it shares Swift large objects with {entry.name}")
