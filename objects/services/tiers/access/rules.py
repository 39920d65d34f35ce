"""Reading and changing one Intelligent-Tiering configuration of a bucket."""

from __future__ import annotations

from collections.abc import Sequence

from buckets.configuration.intelligent_tiering import ArchiveRule, ArchiveRules
from buckets.values import BucketView
from objects.access import authorization
from objects.access.requester import Requester
from objects.engine import bucket_changes
from objects.services import buckets
from objects.store import Store
from objstore_core.base.errors import NoSuchConfiguration


async def listing(store: Store, who: Requester, name: str) -> Sequence[ArchiveRule]:
    """By id."""
    return _rules(await buckets.get(store, who, name, "ListBucketIntelligentTieringConfigurations"))


async def get(store: Store, who: Requester, name: str, rule_id: str) -> ArchiveRule:
    bucket = await buckets.get(store, who, name, "GetBucketIntelligentTieringConfiguration")
    for rule in _rules(bucket):
        if rule.id == rule_id:
            return rule
    raise NoSuchConfiguration()


async def put(store: Store, who: Requester, name: str, rule: ArchiveRule) -> None:
    """Add or replace one configuration."""
    await _replace(store, who, name, "PutBucketIntelligentTieringConfiguration", rule.id, [rule])


async def delete(store: Store, who: Requester, name: str, rule_id: str) -> None:
    """Remove a configuration, if it exists. What it has archived stays archived."""
    await _replace(store, who, name, "DeleteBucketIntelligentTieringConfiguration", rule_id, [])


async def _replace(
    store: Store, who: Requester, name: str, operation: str, rule_id: str, new: list[ArchiveRule]
) -> None:
    found = await authorization.authorize(store, who, operation, name)

    def apply(bucket: BucketView) -> None:
        if rules := [rule for rule in _rules(bucket) if rule.id != rule_id] + new:
            bucket_changes.configure(found, ArchiveRules(rules))
        else:
            bucket_changes.unconfigure(found, ArchiveRules)

    await bucket_changes.change(store, found, apply)


def _rules(bucket: BucketView) -> Sequence[ArchiveRule]:
    document = bucket.configuration.get(ArchiveRules)
    return document.rules if document else ()
