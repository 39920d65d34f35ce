"""What connects a bucket to the rest of its cell, and would stop working if it moved alone."""

from __future__ import annotations

from collections.abc import Iterator

from django.db.models import Q

from buckets.configuration.access_logging import BucketLogging
from buckets.models import Bucket, BucketDocument, NamespaceEntry
from objects.values import swift_headers
from objects.values.segment_containers import partners_of
from objstore_core.base.errors import InvalidBucketState
from objstore_core.django_helpers import statements
from objstore_features.cdn.models import Attachment
from objstore_features.inventory.models import InventoryReport
from objstore_features.replication.models import Link

# Manifests have no index, so only this many of the bucket's versions are looked at.
_HAS_MANIFEST = """
SELECT EXISTS (SELECT FROM (SELECT headers FROM version WHERE bucket_id = %s LIMIT 100000) v
               WHERE headers ?| %s)
"""


def of(bucket: Bucket, destination: str) -> list[str]:
    """In words. A tie to a bucket that is already at the destination does not count."""
    ties = [(other, text) for other, text in _ties(bucket) if other != bucket.name]
    there = NamespaceEntry.objects.filter(name__in=[other for other, _ in ties], cell=destination)
    arrived = set(there.values_list("name", flat=True))
    return [text for other, text in ties if other not in arrived]


def of_standby(bucket: Bucket, cell: str) -> list[str]:
    """Why a standby in that cell would not behave like the bucket, in words."""
    return [
        f"it shares Swift large objects with {partner.name}, which has no copy in {cell}"
        for partner in _partners(bucket)
        if cell not in (partner.cell, partner.standby)
    ]


def require_copyable(bucket: Bucket, cell: str) -> None:
    """Refuse a move or a standby for a reason that an operator cannot override."""
    if Attachment.objects.filter(bucket_id=bucket.id).exists():
        raise InvalidBucketState(
            f"A CDN belongs to one cell, so {cell} could not purge it. Detach {bucket.name} from"
            " its CDN first."
        )


def _ties(bucket: Bucket) -> Iterator[tuple[str, str]]:
    """The other bucket's name, or an empty one, and the tie."""
    logging = BucketDocument.objects.filter(kind=BucketLogging.KIND).select_related("bucket")
    for row in logging.filter(Q(bucket=bucket) | Q(body__contains=f'"{bucket.name}"')):
        target = BucketLogging.from_row(row.body, row.bucket.name).target_bucket
        yield from _between(bucket, row.bucket.name, "writes access logs to", target)
    reports = InventoryReport.objects.filter(bucket__in=Bucket.objects.all()).select_related(
        "bucket"
    )
    for report in reports.filter(Q(bucket=bucket) | Q(settings__destination_bucket=bucket.name)):
        target = report.report.destination_bucket
        yield from _between(bucket, report.bucket.name, "writes inventory reports to", target)
    links = Link.objects.select_related("bucket", "remote").defer("report")
    for link in links.filter(
        Q(bucket=bucket) | Q(remote=None, destination__endswith=f":{bucket.name}")
    ):
        if link.remote is None:
            yield from _between(bucket, link.bucket.name, "replicates to", link.target_bucket)
        elif not link.remote.is_objstore:
            yield (
                "",
                f"deletes and tags of its present versions would no longer reach {link.remote}",
            )
    yield from _swift_ties(bucket)


def _between(bucket: Bucket, source: str, verb: str, target: str) -> Iterator[tuple[str, str]]:
    if bucket.name in (source, target):
        yield target if source == bucket.name else source, f"{source} {verb} {target}"


def _partners(bucket: Bucket) -> list[NamespaceEntry]:
    container = bucket.container_name or bucket.name
    names = partners_of(container)
    named = Q(container_name__in=names) | Q(name__in=names, container_name=None)
    return list(NamespaceEntry.objects.filter(named, tenant_id=bucket.tenant_id))


def _swift_ties(bucket: Bucket) -> Iterator[tuple[str, str]]:
    partners = _partners(bucket)
    for partner in partners:
        yield partner.name, f"it shares Swift large objects with {partner.name}"
    if not partners and statements.one(_HAS_MANIFEST, bucket.id, list(swift_headers.MANIFESTS)):
        yield "", "it has Swift large objects, whose segments must be in the same cell"
