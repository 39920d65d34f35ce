"""Gives the rules of an earlier release the scopes that they lack (replication_scopes.py)."""

from __future__ import annotations

from dataclasses import replace
from uuid import UUID

from buckets.configuration.replication import ReplicationConfiguration
from buckets.configuration.replication_scopes import with_older_versions
from buckets.values import BucketView
from objstore_core.base import clock
from objstore_features.replication.models import Link, Selection
from objstore_features.replication.transfers import table_files


def with_scopes(bucket: BucketView, rules: ReplicationConfiguration) -> ReplicationConfiguration:
    """Each filter counts from its link's creation, or from the oldest version that it selected.

    Rules that have scopes are returned as they are, and so are those whose links are untracked.
    """
    if rules.scopes is not None:
        return rules
    links = list(Link.objects.filter(bucket_id=bucket.id).defer("report"))
    if not all(link.is_tracked for link in links):
        return rules
    starts = {link.destination: _start_of(link) for link in links}
    scopes = [
        replace(one, since=one.since and starts.get(one.destination))
        for one in rules.scopes_after(None, int(clock.timestamp()))
    ]
    for arn in table_files.destinations(bucket, rules):
        scopes = with_older_versions(scopes, arn)
    return replace(rules, scopes=scopes)


def _start_of(link: Link) -> int:
    """In Unix seconds. Ids begin with their time in milliseconds."""
    older = Selection.objects.filter(link=link, version_id__lt=link.id).order_by("version_id")
    oldest: UUID = older.values_list("version_id", flat=True).first() or link.id
    return (oldest.int >> 80) // 1000
