"""Access to Iceberg tables, which a policy can name either as tables or as files. Pure."""

from __future__ import annotations

import copy
from collections.abc import Callable
from dataclasses import replace

from buckets.configuration.iceberg import CATALOG_PREFIX
from objects.access.ownership import foreign_owner
from objects.access.parameters import NO_PARAMETERS
from objects.access.request import AccessRequest
from objstore_core.tenants.policy.statements import Decision
from objstore_core.tenants.policy.vocabulary import FILE_ACTIONS
from objstore_core.tenants.principal import Caller, TableScope

Evaluate = Callable[[AccessRequest], Decision]

READ, WRITE = "s3tables:GetTableData", "s3tables:PutTableData"
RESERVED = Decision(False, f"Only the Iceberg catalog changes {CATALOG_PREFIX}.", "credential")
OUT_OF_TABLE = Decision(False, "The credentials of a table do not cover it.", "session_policy")

_ON_FILES = {on_files: action for action in (READ, WRITE) for on_files in FILE_ACTIONS[action]}
_CHANGES = {
    "s3:DeleteObject",
    "s3:DeleteObjectVersion",
    "s3:PutObject",
    "s3:ReplicateDelete",
    "s3:ReplicateObject",
}


def changes_catalog(request: AccessRequest) -> bool:
    """Whether it would write or delete one of the catalog's own objects."""
    return request.action in _CHANGES and (request.key or "").startswith(CATALOG_PREFIX)


def decide(evaluate: Evaluate, on_files: AccessRequest, action: str, name: str) -> Decision:
    """An Allow of either the S3 request or the table's action is enough, but so is a Deny."""
    on_table = replace(
        on_files, action=action, key=name, version=None, operation=None, parameters=NO_PARAMETERS
    )
    on_table.is_creating = False
    by_files, by_table = evaluate(on_files), evaluate(on_table)
    for request, decision in ((on_files, by_files), (on_table, by_table)):
        if decision.is_explicit_deny and (denial := _denial(evaluate, request)):
            return denial
    bucket, version = on_files.bucket, on_files.version
    is_foreign = bucket and version and foreign_owner(bucket, version)
    return by_files if by_files.allowed or is_foreign else by_table


def decide_in_scope(
    evaluate: Evaluate, request: AccessRequest, scope: TableScope, source: Caller
) -> Decision:
    """For a request with a table's credentials."""
    action, bucket, key = _ON_FILES.get(request.action), request.bucket, request.key
    if bucket is None or bucket.id.hex != scope.bucket_id or not bucket.plan.is_warehouse:
        return OUT_OF_TABLE
    if action is None or (action == WRITE and not scope.is_writable):
        return OUT_OF_TABLE
    if request.action == "s3:ListBucket":
        key = scope.prefixes[0] if request.is_preliminary else request.parameters.prefix
    elif request.action == "s3:GetBucketLocation":
        key = scope.prefixes[0]
    if not (key or "").startswith(tuple(scope.prefixes)):
        return OUT_OF_TABLE
    return decide(evaluate, replace(request, caller=source), action, scope.name)


def _denial(evaluate: Evaluate, request: AccessRequest) -> Decision | None:
    """A token, key or session that merely leaves an action out does not deny it."""
    assert request.caller is not None
    for limit in request.caller.limits:
        if (
            found := limit.decide(request.action, request.resource, request.values)
        ).is_explicit_deny:
            return found
    caller = copy.copy(request.caller)
    caller.scope = caller.key_policy = caller.session = None
    found = evaluate(replace(request, caller=caller))
    return found if found.is_explicit_deny else None
