"""Whether a bucket accepts another's access log, and making it do so."""

from __future__ import annotations

from dataclasses import replace

from buckets import control
from buckets.configuration.access import ENFORCED, BucketPolicy
from buckets.configuration.access_logging import BucketLogging
from buckets.configuration.acl import LOG_DELIVERY
from buckets.values import BucketView
from objects.access import authorization, service_principals
from objects.access.requester import Requester
from objects.engine import bucket_changes
from objects.engine.bucket_changes import Precondition
from objects.store import Store
from objstore_core.base.errors import AccessDenied, InvalidTargetBucketForLogging, NoSuchBucket
from objstore_core.base.names import check_bucket_name
from objstore_core.tenants.principal import SYSTEM

SERVICE = "logging.s3.amazonaws.com"


def require_accepted(
    source: service_principals.Source, target: BucketView, prefix: str, name: str = ""
) -> None:
    """Raise unless the target's policy or ACL lets the log service write below the prefix."""
    decision = service_principals.decide(SERVICE, source, target, [prefix, prefix + name])
    if decision is False:
        raise AccessDenied(f"The policy of {target.name} denies the delivery of logs.")
    is_allowed = decision or (
        source.tenant_id == target.tenant_id
        and target.configuration.ownership != ENFORCED
        and target.configuration.acl.find([LOG_DELIVERY], "WRITE")
    )
    if not is_allowed:
        raise AccessDenied(
            f"The policy of {target.name} must allow s3:PutObject to the service {SERVICE}"
            f" for the source {source.name}.",
            field="target_bucket",
        )


async def configure(
    store: Store,
    who: Requester,
    name: str,
    settings: BucketLogging | None,
    precondition: Precondition | None = None,
) -> BucketView:
    """Replace or remove a bucket's logging. Only its own tenant may, whatever a policy says."""
    found = await authorization.authorize(store, who, "PutBucketLogging", name)

    def apply(source: BucketView) -> None:
        caller = found.caller
        if caller is not SYSTEM and (caller is None or caller.tenant_id != source.tenant_id):
            raise AccessDenied("Only the bucket's tenant can change its logging.")
        if settings is None:
            bucket_changes.unconfigure(found, BucketLogging)
        else:
            bucket_changes.configure(found, checked(source, settings))

    return await bucket_changes.change(store, found, apply, precondition)


async def accept_source(
    store: Store, who: Requester, name: str, source_name: str, prefix: str
) -> None:
    """Extend a bucket's policy to accept the log of another bucket of its tenant."""
    found = await authorization.authorize(store, who, "PutBucketPolicy", name)
    prefix = BucketLogging(name, prefix).target_prefix

    def apply(target: BucketView) -> None:
        source = control.get(check_bucket_name(source_name))
        if source.tenant_id != target.tenant_id:
            raise AccessDenied("For another tenant's bucket, edit the policy yourself.")
        bucket_changes.configure(found, accepting_policy(target, source, prefix))

    await bucket_changes.change(store, found, apply)


def make_accept(source: BucketView, name: str, prefix: str, *, actor: str) -> None:
    """For commands: extend the named bucket's policy, unless it accepts the source's files."""
    with control.locked(find_target(name).id):
        target = find_target(name)
        try:
            require_accepted(source, target, prefix)
        except AccessDenied:
            control.configure(target.id, accepting_policy(target, source, prefix), actor=actor)


def checked(source: BucketView, settings: BucketLogging) -> BucketLogging:
    """The settings to store, if their target accepts the log."""
    target = find_target(settings.target_bucket)
    require_accepted(source, target, settings.target_prefix)
    return replace(settings, target_account=target.account_id)


def find_target(name: str) -> BucketView:
    try:
        return control.get(name)
    except NoSuchBucket:
        raise InvalidTargetBucketForLogging(f"The target bucket {name} does not exist.") from None


def accepting_policy(target: BucketView, source: BucketView, prefix: str) -> BucketPolicy:
    """The target's policy, with a statement that accepts the source's log."""
    return service_principals.accepting_policy(SERVICE, source, target, prefix)
