"""A change of a bucket's home cell, as its replication sees it, within one database."""

from datetime import timedelta

import orjson
from django.db import transaction
from django.db.models import F

from buckets.models import Bucket, BucketDocument
from objstore_core.django_helpers import statements
from objstore_features.namespace.mirror import items, settings
from objstore_features.namespace.models import Holding
from objstore_features.replication.configuration import handover
from objstore_features.replication.models import Handover, Selection
from tests.support.in_process.replicating import versions

# The bucket opens at a copy, or again at the home that it had left.
PLACES = ("copy", "former home")
# Its home told the copy nothing about links, as up to release 0.5.0.
EARLIER = "copy of an earlier release"


def pass_a_minute(name):
    """For the bucket's rules and versions, because a version's time has whole seconds."""
    minute = timedelta(minutes=1)
    BucketDocument.objects.filter(bucket__name=name).update(changed=F("changed") - minute)
    versions(name).update(last_modified=F("last_modified") - minute)


def change_home(name, place="copy"):
    close(name, place)
    reopen(name)


@transaction.atomic
def close(name, place="copy"):
    bucket = Bucket.objects.get(name=name)
    Holding.objects.get_or_create(pk=bucket.id)
    sent = orjson.loads(orjson.dumps(settings.export(bucket)))
    rows = items.versions(bucket.id, versions(name).values_list("id", flat=True))
    handover.add_destinations(rows.values())
    settings.suspend(bucket)
    if place == "former home":
        return
    Handover.objects.filter(bucket_id=bucket.id).delete()
    Selection.objects.filter(version_id__in=rows).delete()
    if place == EARLIER:
        del sent["replication_links"], sent["deleted_copies"]
        rows = {}
    settings.apply(bucket, sent)
    for id_, row in rows.items():
        state = orjson.dumps(row.get(handover.DESTINATIONS)).decode()
        statements.rows("SELECT put_handover(%s, %s::uuid, %s::jsonb)", bucket.id, id_, state)


@transaction.atomic
def reopen(name):
    bucket = Bucket.objects.get(name=name)
    settings.resume(bucket)
    Holding.objects.filter(pk=bucket.id).update(home_settings=None)
