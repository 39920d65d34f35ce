"""Reading, saving and deleting a bucket's replication rules, for every API."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace

from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from buckets.models import ENABLED
from buckets.values import BucketView
from objects.access import authorization
from objects.access.requester import Requester
from objects.engine import bucket_changes
from objects.metadata.found import Found
from objects.store import Store
from objects.values.client import Client
from objstore_core.base.errors import InvalidArgument, InvalidRequest
from objstore_core.tenants.delegation import Delegation
from objstore_core.tenants.iam import delegating
from objstore_core.tenants.iam.actors import connection_keys
from objstore_core.tenants.policy.parser import ARN_PREFIX
from objstore_core.tenants.principal import SYSTEM, Caller
from objstore_features.replication.access import permissions, source_access
from objstore_features.replication.access.destination_access import OWNER_OVERRIDE
from objstore_features.replication.access.permissions import INTERNAL, Permission, unless_denied
from objstore_features.replication.access.principal import is_author
from objstore_features.replication.configuration import handover
from objstore_features.replication.models import Link
from objstore_features.replication.peers import claims
from objstore_features.replication.transfers import backlog, links, table_files

# Gets the present rules under the bucket's lock, and raises to prevent the change.
Precondition = Callable[[ReplicationConfiguration | None], None]

NEEDS_VERSIONING = "Versioning must be enabled on a bucket to replicate it."
_CLASS_NAME = re.compile(r"[A-Z][A-Z0-9_]{0,63}")
_SESSION_NAME = "s3-replication"


async def get(store: Store, who: Requester, bucket_name: str) -> ReplicationConfiguration | None:
    """The rules, if the bucket has any."""
    found = await authorization.authorize(store, who, "GetBucketReplication", bucket_name)
    assert found.bucket is not None
    return found.bucket.configuration.get(ReplicationConfiguration)


async def put(
    store: Store,
    who: Requester,
    bucket_name: str,
    rules: ReplicationConfiguration,
    precondition: Precondition | None = None,
) -> None:
    """Replace the rules. They run as their role if the tenant has it, and otherwise as `who`.

    A destination that is no longer named loses its backlog.
    """
    found = await authorization.authorize(store, who, "PutBucketReplication", bucket_name)
    await store.control(_replace, found, who.client, rules, precondition)


async def delete(
    store: Store, who: Requester, bucket_name: str, precondition: Precondition | None = None
) -> None:
    """Remove the rules and their backlog."""
    found = await authorization.authorize(store, who, "DeleteBucketReplication", bucket_name)
    await store.control(_replace, found, who.client, None, precondition)


def _replace(
    found: Found,
    client: Client,
    rules: ReplicationConfiguration | None,
    precondition: Precondition | None,
) -> None:
    with bucket_changes.changing(found) as bucket:
        before = bucket.configuration.get(ReplicationConfiguration)
        if precondition is not None:
            precondition(before)
        dormant = None if before else handover.take_dormant(bucket.id)
        if rules is None:
            backlog.lock()
            bucket_changes.unconfigure(found, ReplicationConfiguration)
        else:
            run_as = _delegation(found.caller, client, bucket, rules.role)
            _check(run_as, bucket, rules)
            backlog.start()
            bucket_changes.configure(found, replace(rules, run_as=run_as))
        wanted = rules.destinations if rules else set()
        present = Link.objects.filter(bucket_id=bucket.id)
        removed, _ = present.exclude(destination__in=wanted).delete()
        for arn in sorted(wanted.difference(present.values_list("destination", flat=True))):
            fields = {"remote": links.remote_of(bucket, arn)}
            fields |= handover.link_fields(arn, dormant.link_ids) if dormant else {}
            # `backlog.start` holds a lock, so of two tenants only one can claim a destination.
            claims.check(Link.objects.create(bucket_id=bucket.id, destination=arn, **fields))
        handover.end_pause(bucket.id, dormant.rules if dormant else before, rules)
        if dormant:
            handover.queue_deletes(bucket.id, dormant.deletes, dormant.copies)
        backfill = table_files.backfill_after_edit(bucket, before, rules) if rules else set()
        # Finds existing objects, and clears the status of what is no longer to be sent.
        if removed or backfill or dormant:
            backlog.resync(bucket.id, backfill)


def _delegation(
    caller: Caller | None, client: Client, bucket: BucketView, role_arn: str
) -> Delegation:
    if caller is SYSTEM:
        caller = delegating.load(delegating.of_root(bucket.tenant_id))
    role = delegating.find_role(bucket.tenant_id, role_arn.strip())
    if role is None:
        return delegating.of_caller(caller)
    keys = connection_keys(client.peer, client.secure, client.headers)
    return delegating.pass_role(caller, role, ARN_PREFIX + bucket.name, keys, _SESSION_NAME)


def _check(run_as: Delegation, bucket: BucketView, rules: ReplicationConfiguration) -> None:
    """Refuse rules that cannot work. Each object is authorized later, when it is sent."""
    principal = delegating.load(run_as)
    targets = {
        arn: links.local_destination(bucket, arn, needs_versioning=False)
        for arn in sorted(rules.destinations)
        if links.remote_of(bucket, arn) is None
    }
    for rule in rules.rules:
        if rule.storage_class is not None and not _CLASS_NAME.fullmatch(rule.storage_class):
            raise InvalidArgument("A storage class has upper-case letters, digits and underscores.")
        prefix = rule.prefix or ""
        permissions.require_for_prefix(principal, INTERNAL, bucket, prefix, source_access.READ)
        if (target := targets.get(rule.destination)) is None:
            continue
        if bucket.object_lock and not target.object_lock:
            raise InvalidRequest(f"Enable object lock on {target.name} first.")
        if rule.account not in (None, target.account_id):
            raise InvalidArgument(f"{target.name} belongs to the account {target.account_id}.")
        wanted = _at_destination(bucket, rule)
        if is_author(run_as, principal):
            wanted += unless_denied("s3:PutObject")
            wanted += unless_denied("s3:DeleteObject") if rule.delete_markers else []
        permissions.require_for_prefix(principal, INTERNAL, target, prefix, wanted)
    # Last, so that nobody turns it on for a rule that is then refused for another reason.
    if names := [one.name for one in (bucket, *targets.values()) if one.versioning != ENABLED]:
        raise InvalidRequest(f"{NEEDS_VERSIONING} Enable versioning on {' and '.join(names)}.")


def _at_destination(source: BucketView, rule: ReplicationRule) -> list[Permission]:
    wanted = [Permission("s3:ReplicateObject")]
    if source.object_lock:
        wanted += [Permission("s3:PutObjectRetention"), Permission("s3:PutObjectLegalHold")]
    if rule.delete_markers or rule.version_deletes:
        wanted.append(Permission("s3:ReplicateDelete"))
    if rule.owner_override:
        wanted.append(OWNER_OVERRIDE)
    return wanted
