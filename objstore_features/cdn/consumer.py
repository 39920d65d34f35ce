"""From the change feed into the queue of purges, in the transaction that moves the cursor."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from uuid import UUID

from django.db import transaction

from buckets.models import Bucket
from objstore_core.base.errors import ResyncRequired
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import FeedCursor
from objstore_features.cdn import purges
from objstore_features.cdn.models import Attachment, Cdn
from objstore_features.cdn.purges import CONSUMER
from storage_nodes.journal import feed
from storage_nodes.journal.changes import Change, ObjectChange, RowChange

_OBJECT_REASONS = {
    "put": "written",
    "complete": "written",
    "marker": "deleted",
    "delete": "deleted",
    "amend": "ACL or tags changed",
}
# The documents that decide who may read, or what a response holds. Policies can test tags.
_DOCUMENT_REASONS = {
    "acl": "ACL changed",
    "container_acl": "ACL changed",
    "cors": "CORS changed",
    "ownership": "ownership changed",
    "policy": "policy changed",
    "public_access": "public access changed",
    "tagging": "bucket tags changed",
    "website": "website changed",
}
# These also decide who may read the bucket's Swift segment containers.
_INHERITED = ("policy", "public_access", "tagging")


def lock() -> None:
    """Until this transaction ends, nobody else changes a CDN or an attachment, or queues purges."""
    statements.rows("SELECT pg_advisory_xact_lock(hashtext('cdn'))")


@transaction.atomic
def queue_batch() -> bool:
    """Queue the purges of the next changes. Returns whether more changes wait."""
    lock()
    if not Cdn.objects.exists():
        FeedCursor.objects.filter(name=CONSUMER).delete()
        return False
    try:
        batch = feed.read(CONSUMER, kinds=(*_OBJECT_REASONS, "configuration"))
    except ResyncRequired:
        generation = feed.begin_resync(CONSUMER)
        release_deleted_buckets()
        for cdn in Cdn.objects.all():
            purges.add_everything(cdn, "resync")
        feed.finish_resync(CONSUMER, generation)
        return True
    _queue(batch.changes)
    feed.acknowledge(batch)
    return batch.has_more


def release_deleted_buckets() -> None:
    """Purge and free the host names of buckets that no longer exist. Needs the `lock`."""
    for attachment in Attachment.objects.exclude(bucket_id__in=Bucket.objects.values("id")):
        purges.add_bucket(attachment, "bucket deleted")
        attachment.delete()


def _queue(changes: list[Change]) -> None:
    keys: dict[UUID, dict[str, str]] = defaultdict(dict)
    whole: dict[UUID, str] = {}
    for change in changes:
        if isinstance(change, ObjectChange):
            if change.kind != "amend" or not {"acl", "tags"}.isdisjoint(change.body["set"]):
                keys[change.bucket_id][change.key] = _OBJECT_REASONS[change.kind]
        elif isinstance(change, RowChange):
            whole.update(_buckets_affected_by(change))
    if any(isinstance(one, RowChange) and one.table == "bucket" for one in changes):
        release_deleted_buckets()
    for attachment in Attachment.objects.filter(pk__in={*keys, *whole}).select_related("cdn"):
        if attachment.pk in whole:
            purges.add_bucket(attachment, whole[attachment.pk])
        else:
            purges.add_keys(attachment, keys[attachment.pk])


def _buckets_affected_by(change: RowChange) -> dict[UUID, str]:
    row = change.row
    if change.table == "bucket_document" and row["kind"] in _DOCUMENT_REASONS:
        ids = [UUID(row["bucket_id"])]
        if row["kind"] in _INHERITED:
            ids += [one for (one,) in statements.rows("SELECT id FROM segment_buckets(%s)", ids[0])]
        return dict.fromkeys(ids, _DOCUMENT_REASONS[row["kind"]])
    if change.table == "tenant" and row.get("suspended"):
        return dict.fromkeys(_attached_buckets(row["id"]), "tenant suspended")
    if change.table == "kms_key" and (change.operation == "delete" or not row["enabled"]):
        return dict.fromkeys(_attached_buckets(row["tenant_id"]), "KMS key disabled")
    return {}


def _attached_buckets(tenant_id: str | None) -> Iterable[UUID]:
    buckets = Bucket.objects.filter(pk__in=Attachment.objects.values("bucket_id"))
    if tenant_id is not None:
        buckets = buckets.filter(tenant_id=tenant_id)
    return buckets.values_list("id", flat=True)
