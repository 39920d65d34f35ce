"""Explains what the evaluator would decide for a principal, without performing the action."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from buckets.configuration.access import BucketPolicy
from buckets.values import BucketView
from objects import blocking
from objects.access import authorization, tables
from objects.access.evaluator import evaluate
from objects.access.operations import EXISTING, OPERATIONS, Need, Operation
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found
from objects.values.client import Client
from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_core.tenants.administration import denials, drafts
from objstore_core.tenants.callers import caller_for
from objstore_core.tenants.models import AccountUser, Role
from objstore_core.tenants.policy.statements import Decision
from objstore_core.tenants.policy.vocabulary import ACTIONS, TABLE_ACTIONS, normalize_key
from objstore_core.tenants.principal import SYSTEM
from objstore_core.tenants.roles import Identity

_ACTIONS = {action.lower().removeprefix("s3:"): action for action in (*ACTIONS, *TABLE_ACTIONS)}


def explain(
    by: Identity,
    client: Client,
    user: AccountUser | None,
    *,
    action: str,
    bucket: str | None = None,
    key: str | None = None,
    version_id: str | None = None,
    conditions: Mapping[str, str | None],
    locate_table: Callable[[BucketView, str], str] | None = None,
    bucket_policy: drafts.Document | None = None,
    user_policy: drafts.Document | None = None,
    inline_policies: Mapping[str, drafts.Document] | None = None,
    new_user: bool = False,
) -> Decision:
    """The decision for `user`, or for an anonymous request. `conditions` sets condition keys.

    The given policies stand in for the saved ones. With `new_user`, it decides for a user of the
    same tenant who has no others. For an `s3tables:` action, `key` names a table or namespace,
    and `locate_table` gives the key that stands for its files.

    It reveals policies, ACLs and tags, so it needs an admin of the bucket's tenant.
    """
    by.require(Role.TENANT_ADMIN, change=False)
    if user is not None:
        denials.require(by, user, "SimulatePrincipalPolicy")
    known = _ACTIONS.get(action.lower().removeprefix("s3:"))
    if known is None:
        raise InvalidArgument(f"Unknown action {action!r}.", field="action")
    if (bucket is None) != (known == "s3:ListAllMyBuckets"):
        raise InvalidArgument(
            "Every action but s3:ListAllMyBuckets takes a bucket.", field="bucket"
        )
    try:
        overrides = {normalize_key(name): value for name, value in conditions.items()}
    except ValueError as error:
        raise InvalidArgument(f"Invalid conditions: {error}.", field="conditions") from None
    found = blocking.call(authorization.look_up, SYSTEM.key_id, bucket, key, version_id)
    if found.bucket and not by.tenants().filter(pk=found.bucket.tenant_id).exists():
        raise AccessDenied("The bucket belongs to another tenant.")
    caller, view = None, found.bucket
    if user is not None:
        caller = drafts.new_user(user.tenant) if new_user else caller_for(user)
    if new_user or user_policy is not None or inline_policies is not None:
        if caller is None:
            raise InvalidArgument("An anonymous request has no user.", field="anonymous")
        caller = drafts.with_policies(caller, user_policy, inline_policies)
    if view is not None and bucket_policy is not None:
        view = _with_policy(view, bucket_policy)
    simulated = Found(found.question, caller, view, found.version, {})
    parameters = Parameters(version_id=version_id)
    who = Requester(None, client)
    if known in TABLE_ACTIONS:
        if locate_table is None:
            raise InvalidArgument(f"The action {action!r} needs `locate_table`.", field="action")
        if view is None or not view.plan.is_warehouse:
            raise InvalidArgument("The bucket's Iceberg catalog is not on.", field="bucket")
        if caller is None:
            return Decision(False, "The Iceberg catalog needs credentials.", "credential")
        on_bucket, path = Found(found.question, caller, view, None, {}), key or ""
        file = locate_table(view, path)
        request = authorization.catalog_request(on_bucket, who, TABLE_ACTIONS[known], file)
        request.overrides = overrides
        return tables.decide(evaluate, request, known, path)
    request = authorization.request_for(simulated, who, operation_of(known), key, parameters)
    request.action, request.overrides = known, overrides
    return evaluate(request)


def _with_policy(bucket: BucketView, document: drafts.Document) -> BucketView:
    documents = {kind: text for kind, text in bucket.documents.items() if kind != BucketPolicy.KIND}
    if document:
        policy = BucketPolicy.loads(drafts.to_text(document), bucket.name)
        if policy.text != bucket.documents.get(BucketPolicy.KIND):
            bucket.configuration.check(policy)
        documents[BucketPolicy.KIND] = policy.text
    return replace(bucket, documents=documents)


def operation_of(action: str) -> Operation:
    """The usual operation for an action, which decides the condition keys that have a value."""
    for operation in OPERATIONS.values():
        if action in (operation.needs[0].action, operation.needs[0].versioned):
            return operation
    return Operation((Need(action),), EXISTING, reads_version=True)
