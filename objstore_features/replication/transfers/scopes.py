"""Gives the rules of an earlier release the scopes that they lack (replication_scopes.py)."""

from __future__ import annotations

from dataclasses import replace
from uuid import UUID

from buckets.configuration.replication import ReplicationConfiguration
from buckets.configuration.replication_scopes import with_older_versions
from buckets.values import BucketView
from objstore_core.base import clock
from objstore_core.jobs.catalogue import REPLICATION_VERIFY
from objstore_core.jobs.models import Job
from objstore_features.replication.models import Link, Selection
from objstore_features.replication.transfers import backlog, table_files


def link_starts(bucket_id: UUID) -> dict[str, int | None]:
    """When each tracked link began to get versions, by destination; empty if there are scopes.

    Call it before taking locks, because it can read all selections.
    """
    rules = backlog.rules_of(bucket_id)
    if rules is None or rules.scopes is not None:
        return {}
    links = Link.objects.filter(bucket_id=bucket_id, is_tracked=True).defer("report")
    return {link.destination: _start_of(link) for link in links}


def with_scopes(
    bucket: BucketView, rules: ReplicationConfiguration, starts: dict[str, int | None]
) -> ReplicationConfiguration:
    """Returns the same rules if they have scopes, or if `starts` is empty."""
    if rules.scopes is not None or not starts:
        return rules
    scopes = [
        replace(one, since=one.since and starts.get(one.destination))
        for one in rules.scopes_after(None, int(clock.timestamp()))
    ]
    for arn in table_files.destinations(bucket, rules):
        scopes = with_older_versions(scopes, arn)
    return replace(rules, scopes=scopes)


def _start_of(link: Link) -> int | None:
    """In Unix seconds, or None while a repair of all versions may select any of them."""
    jobs = Job.objects.filter(family=REPLICATION_VERIFY.name, key__startswith=str(link.id))
    if jobs.filter(key__contains=":all").exclude(key__contains=":compare").exists():
        return None
    # Ids begin with their time in milliseconds.
    older = Selection.objects.filter(link=link, version_id__lt=link.id).order_by("version_id")
    oldest: UUID = older.values_list("version_id", flat=True).first() or link.id
    return (oldest.int >> 80) // 1000
