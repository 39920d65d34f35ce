"""A bucket's links as its own users see them: their status, and comparing both sides."""

from __future__ import annotations

from django.db.models import BooleanField, ExpressionWrapper, Q, QuerySet

from buckets.configuration.replication import ReplicationConfiguration, parse_destination
from objects.access import authorization
from objects.access.listings import authorize_listing
from objects.access.parameters import NO_PARAMETERS
from objects.access.requester import Requester
from objects.engine.bucket_changes import actor_of
from objects.store import Store
from objstore_core.base.version import REPLICATION_HANDOVER
from objstore_core.jobs.models import Job
from objstore_features.replication.configuration import handover
from objstore_features.replication.models import Link
from objstore_features.replication.transfers.links import all_links, verify
from storage_nodes.cluster import upgrades


async def of_bucket(store: Store, who: Requester, bucket_name: str) -> QuerySet[Link]:
    """The bucket's links, for `describe` and `failures`."""
    _, bucket = await authorize_listing(store, who, "GetReplicationStatus", bucket_name)
    rules, unlistable = bucket.configuration.get(ReplicationConfiguration), []
    for arn in rules.destinations if rules else ():
        remote_name, name = parse_destination(arn)
        if remote_name is None:
            found = await authorization.look_up(store, who.credential, name)
            if not (
                found.bucket
                and authorization.allows(found, who, "ListObjectVersions", None, NO_PARAMETERS)
            ):
                unlistable.append(arn)
    hides_findings = ExpressionWrapper(Q(destination__in=unlistable), BooleanField())
    return all_links().filter(bucket_id=bucket.id).annotate(hides_findings=hides_findings)


async def verify_bucket(
    store: Store,
    who: Requester,
    bucket_name: str,
    *,
    repair: bool,
    everything: bool,
    undelete: bool = False,
) -> list[Job]:
    """`verify` each of the bucket's links."""
    found, bucket = await authorize_listing(store, who, "VerifyReplication", bucket_name)

    # The rules' principal may be able to read older objects that the caller may not.
    caller = found.caller
    is_restricted = repair and caller is not None and not caller.is_root

    def queue() -> list[Job]:
        user_id = caller.user_id if caller and is_restricted else None
        if user_id and not everything:
            if handover.may_have_undecided(bucket.id):
                upgrades.require_on_all_hosts(REPLICATION_HANDOVER, "would not run this repair")
            else:
                user_id = None
        return [
            verify(
                link,
                repair=repair,
                everything=everything,
                undelete=undelete,
                actor=actor_of(found),
                user_id=user_id,
            )
            for link in all_links().filter(bucket_id=bucket.id)
        ]

    return await store.control(queue)
