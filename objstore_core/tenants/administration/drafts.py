"""Checking policies that are not saved, and evaluating a user as if they were."""

from __future__ import annotations

import json
from collections.abc import Mapping
from copy import copy
from functools import cache
from typing import Any

from objstore_core.base.errors import InvalidArgument
from objstore_core.base.names import new_id
from objstore_core.tenants.iam import limits, principals
from objstore_core.tenants.iam.compiled import held_statements
from objstore_core.tenants.models import Role, Tenant
from objstore_core.tenants.policy import parser
from objstore_core.tenants.policy.statements import Policy, Statement
from objstore_core.tenants.policy.warnings import PolicyWarning, find_warnings
from objstore_core.tenants.principal import Caller
from objstore_core.tenants.roles import Identity

KINDS = ("bucket", "user", "identity", "trust")

Document = Mapping[str, Any]


def to_text(document: Document) -> str:
    """The form in which REST saves a document, and so the one that size limits apply to."""
    return json.dumps(document, ensure_ascii=False, separators=(",", ":"))


def check(by: Identity, kind: str, document: Document, bucket: str = "") -> list[PolicyWarning]:
    """The warnings about a policy. An invalid one raises what saving it would."""
    by.require(Role.TENANT_USER, change=False)
    if (kind == "bucket") != bool(bucket):
        raise InvalidArgument("A bucket's policy, and no other, needs a bucket.", field="bucket")
    if kind == "bucket":
        policy = parser.parse_bucket_policy(to_text(document), bucket)
    elif kind == "user":
        policy = parser.validate_user_policy(document)
    else:
        parse = parser.parse_trust_policy if kind == "trust" else parser.parse_identity_policy
        policy = parse(to_text(document))
    # An admin could also learn who exists by saving a policy. Other users may not be able to.
    is_admin = Role.TENANT_ADMIN in by.roles
    return find_warnings(policy, cache(principals.names_somebody) if is_admin else lambda _: True)


def with_policies(
    caller: Caller, base: Document | None, inline: Mapping[str, Document] | None
) -> Caller:
    """The caller with another base policy or other inline policies. None keeps the saved ones."""
    if caller.is_root:
        raise InvalidArgument("The root user has no policies. Name another user.", field="user")
    holder = f"user {caller.user_name}"

    def is_kept(statement: Statement) -> bool:
        policy = statement.decision.policy
        if policy is None:
            return base is None
        return inline is None or statement.decision.holder != holder or policy.startswith("arn:")

    statements = list(filter(is_kept, caller.policy.statements))
    if base is not None:
        statements += parser.validate_user_policy(base).statements
    limits.check_count("inline policies", len(inline or ()), limits.INLINE_POLICIES)
    for name, document in (inline or {}).items():
        parser.parse_identity_policy(text := to_text(document))
        statements += held_statements(text, holder, limits.check_name("policy", name))
    changed = copy(caller)
    changed.policy = Policy(statements)
    return changed


def new_user(tenant: Tenant) -> Caller:
    """A user without any policy, who exists only for an evaluation."""
    return Caller(
        key_id="user:",
        secret="",
        enabled=True,
        expires_at=None,
        user_id=new_id(),
        user_name="new-user",
        is_root=False,
        policy=Policy([]),
        tenant_id=tenant.id,
        account_id=tenant.account_id,
        canonical_id=tenant.canonical_id,
        display_name=tenant.display_name,
        suspended=tenant.suspended,
        tenant_name=tenant.name,
    )
