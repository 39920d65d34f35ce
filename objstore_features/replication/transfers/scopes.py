"""Gives the rules of an earlier release the scopes that they lack (replication_scopes.py)."""

from __future__ import annotations

from dataclasses import replace
from uuid import UUID

from buckets.configuration.replication import ReplicationConfiguration
from buckets.configuration.replication_scopes import with_older_versions
from buckets.values import BucketView
from objstore_core.base import clock
from objstore_core.jobs.catalogue import REPLICATION_VERIFY
from objstore_core.jobs.models import FAILED, Job
from objstore_features.replication.models import Link, Selection
from objstore_features.replication.transfers import backlog, table_files


def link_starts(bucket_id: UUID) -> dict[str, int]:
    """By destination, the time of its link or of the oldest version selected for it, if earlier.

    Empty if the rules need no scopes, or while older versions may still be selected.
    Call it before taking locks, because it can read all selections.
    """
    rules = backlog.rules_of(bucket_id)
    if rules is None or rules.scopes is not None:
        return {}
    links = list(Link.objects.filter(bucket_id=bucket_id).defer("report"))
    jobs = Job.objects.filter(family=REPLICATION_VERIFY.name, key__contains=":all")
    if any(
        not link.is_tracked or jobs.filter(key__startswith=link.id).exclude(state=FAILED).exists()
        for link in links
    ):
        return {}
    return {link.destination: _start_of(link) for link in links}


def with_scopes(
    bucket: BucketView, rules: ReplicationConfiguration, starts: dict[str, int]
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


def _start_of(link: Link) -> int:
    """In Unix seconds. Ids begin with their time in milliseconds."""
    older = Selection.objects.filter(link=link, version_id__lt=link.id).order_by("version_id")
    oldest: UUID = older.values_list("version_id", flat=True).first() or link.id
    return (oldest.int >> 80) // 1000
