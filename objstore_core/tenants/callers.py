"""Loading a `Caller` from the database by its credential id."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

from django.db import connection

from objstore_core.tenants.access import grant
from objstore_core.tenants.iam.compiled import with_iam
from objstore_core.tenants.keyring import Keyring, keyring
from objstore_core.tenants.models import AccountUser
from objstore_core.tenants.policy.parser import ARN_PREFIX, compile_policy
from objstore_core.tenants.policy.statements import Policy
from objstore_core.tenants.principal import Caller, RateLimit
from objstore_core.tenants.table_credentials import narrow, source_of

# Starts with the revisions of the credential, its user and its tenant. Temporary credentials have
# the rate limit of the key that they came from.
CALLER = """
SELECT k.revision, u.revision, t.revision, c.id, k.secret, k.enabled, k.expires_at, k.scope,
       u.id, u.name, u.is_root, u.policy::text, t.id, t.account_id, t.canonical_id,
       t.display_name, u.suspended OR t.suspended, t.name, iam_details(c.id, u.id), t.rate_limit,
       (SELECT ARRAY[id, rate_limit::text] FROM access_key
        WHERE id = coalesce(
            (SELECT source_key_id FROM iam_session
             WHERE id = substr(c.id, 9) AND starts_with(c.id, 'session:')), c.id))
FROM (SELECT %s::text AS id) c,
     LATERAL (SELECT revision, user_id, enabled, expires_at, NULL AS scope, secret
                FROM access_key a WHERE same(id, c.id) AND verified('access_key', a)
              UNION ALL SELECT *, NULL FROM delegated_credential(c.id)) k,
     LATERAL (SELECT * FROM account_user WHERE same(id, k.user_id) OFFSET 0) u,
     LATERAL (SELECT * FROM tenant WHERE same(id, u.tenant_id) OFFSET 0) t
"""


def load_caller(credential: str) -> Caller | None:
    """The caller as Django's connection sees it now."""
    with connection.cursor() as cursor:
        cursor.execute(CALLER, [source_of(credential)])
        row = cursor.fetchone()
    return None if row is None else narrow(caller_from_row(row, keyring()), credential)


def caller_from_row(row: Sequence[Any], keys: Keyring) -> Caller:
    (
        key_id, sealed, enabled, expires_at, scope, user_id, user_name, is_root, policy,
        tenant_id, account_id, canonical_id, display_name, suspended, tenant_name, details,
        tenant_rate, signing_key,
    ) = row[3:]  # fmt: skip
    limits = [RateLimit("tenant", tenant_id.hex, tenant_rate)] if tenant_rate else []
    if signing_key and signing_key[1]:
        limits.append(RateLimit("key", signing_key[0], int(signing_key[1])))
    fields = {
        "rate_limits": tuple(limits),
        "key_id": key_id,
        "secret": "" if sealed is None else keys.open(sealed, key_id),
        "enabled": enabled,
        "expires_at": expires_at,
        "user_id": user_id,
        "user_name": user_name,
        "is_root": is_root,
        "policy": compile_policy(json.loads(policy)),
        "tenant_id": tenant_id,
        "account_id": account_id,
        "canonical_id": canonical_id,
        "display_name": display_name,
        "suspended": suspended,
        "tenant_name": tenant_name,
        "scope": None if scope is None else scope_policy(*json.loads(scope)),
    }
    return Caller(**with_iam(fields, details, keys))


def scope_policy(scopes: Sequence[str], buckets: Sequence[str]) -> Policy:
    """What a token's scopes allow, on the given buckets or on all."""
    document = grant(scopes)
    if buckets:
        resources = [f"{ARN_PREFIX}{name}{keys}" for name in buckets for keys in ("", "/*")]
        document["Statement"][0]["Resource"] = resources
    return compile_policy(document, "token_scope")


def caller_for(user: AccountUser) -> Caller:
    """A user with no particular credential, for evaluating policies. It cannot commit."""
    tenant = user.tenant
    with connection.cursor() as cursor:
        cursor.execute("SELECT iam_details('', %s)", [user.id])
        (details,) = cursor.fetchone()
    fields = {
        "key_id": "user:",
        "secret": "",
        "enabled": True,
        "expires_at": None,
        "user_id": user.id,
        "user_name": user.name,
        "is_root": user.is_root,
        "policy": compile_policy(user.policy),
        "tenant_id": tenant.id,
        "account_id": tenant.account_id,
        "canonical_id": tenant.canonical_id,
        "display_name": tenant.display_name,
        "suspended": user.suspended or tenant.suspended,
        "tenant_name": tenant.name,
    }
    return Caller(**with_iam(fields, details, keyring()))
