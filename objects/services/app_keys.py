"""Access keys for applications, which reach only some buckets or a folder of them."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db import transaction

from buckets.models import Bucket, NamespaceEntry
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants import accounts, audit, credentials, tokens
from objstore_core.tenants.administration import keys, users
from objstore_core.tenants.iam.models import ServiceAccount
from objstore_core.tenants.models import Role, Tenant
from objstore_core.tenants.policy import presets
from objstore_core.tenants.policy.parser import ARN_PREFIX, VERSIONS, validate_user_policy
from objstore_core.tenants.roles import Identity
from objstore_core.tenants.values import Issued


@dataclass(kw_only=True)
class AppKey:
    """What an application needs. `access` is one of `presets.ACCESS_LEVELS`."""

    name: str
    buckets: Sequence[str]
    access: str
    prefix: str = ""
    expires_at: datetime | None = None

    def __post_init__(self) -> None:
        accounts.check_name("key", self.name)
        self.buckets = list(dict.fromkeys(self.buckets))
        self.prefix = presets.folder_prefix(self.prefix)


@transaction.atomic
def create(by: Identity, tenant: str | None, wanted: AppKey) -> Issued:
    """An admin's app gets a user of its own. Other users get a narrowed key of their own user."""
    by.require(Role.TENANT_USER)
    owner = by.acting_user(tenant).tenant
    policy, user = _policy(owner, wanted), None
    if Role.TENANT_ADMIN in by.roles:
        user = users.create(by, tenant, wanted.name, policy).name
    issued = keys.create_key(by, tenant, user, wanted.expires_at, name=wanted.name)
    if user is None:
        key_id, text = issued.access_key, json.dumps(policy)
        ServiceAccount.objects.create(
            key_id=key_id, name=wanted.name, policy=text, policy_source=text
        )
        audit.record(by.actor, "key.restrict", key_id, tenant_id=owner.id, policy=policy)
    return issued


@transaction.atomic
def create_unchecked(tenant: Tenant, wanted: AppKey, actor: str) -> Issued:
    """`create` for a management command, which no role or policy restricts."""
    tokens.check_expiry(wanted.expires_at)
    user = users.add(tenant, wanted.name, _policy(tenant, wanted), actor)
    return credentials.issue_key(user, actor, expires_at=wanted.expires_at, name=wanted.name)


def _policy(tenant: Tenant, wanted: AppKey) -> dict[str, Any]:
    names = wanted.buckets
    statements = presets.statements(names, wanted.prefix, *presets.ACCESS_LEVELS[wanted.access])
    # MinIO's SDKs ask for a bucket's region before anything else.
    statements.append(presets.allow(["GetBucketLocation"], [ARN_PREFIX + one for one in names]))
    owned = {
        name
        for model in (Bucket, NamespaceEntry)
        for name in model.objects.filter(tenant=tenant, name__in=names).values_list(
            "name", flat=True
        )
    }
    if missing := set(names) - owned:
        message = f"The tenant {tenant.name} has no bucket {min(missing)}."
        raise InvalidArgument(message, field="buckets")
    policy = {"Version": VERSIONS[0], "Statement": statements}
    validate_user_policy(policy)
    return policy
