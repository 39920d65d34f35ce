"""Compiles what the SQL function `iam_details` returns into the fields of a `Caller`."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from functools import lru_cache
from typing import Any
from uuid import UUID

from objstore_core.base.config import config
from objstore_core.tenants.iam.built_in import BUILT_IN
from objstore_core.tenants.keyring import Keyring
from objstore_core.tenants.policy import login_keys
from objstore_core.tenants.policy.parser import compile_policy
from objstore_core.tenants.policy.statements import Policy, Statement
from objstore_core.tenants.principal import Session


def with_iam(fields: dict[str, Any], details_json: str, keys: Keyring) -> dict[str, Any]:
    """The arguments of `Caller`, given those that the key, user and tenant rows supply."""
    details = json.loads(details_json)
    statements = [
        statement
        for holder, inline, managed in details["holders"]
        for name, text in [*sorted(inline.items()), *_documents(managed)]
        for statement in held_statements(text, holder, name)
    ]
    fields = fields | {"path": details["path"], "tags": details["tags"]}
    if person := details.get("person"):
        fields["person_keys"] = login_keys.load(login_keys.of_account(person))
    session = details.get("session")
    if narrowed := details.get("narrowed"):
        # The session beside it only makes earlier releases refuse the key (see `iam_details`).
        session = narrowed["session"]
        fields["key_policy"] = Policy(_statements(narrowed["policy"], "service account's policy"))
    if session:
        fields["secret"] = keys.open(bytes.fromhex(session["secret"]), fields["key_id"])
        fields["session"] = _session(session)
        if session["issuer"] and not config().oidc.allows(session["issuer"]):
            fields["enabled"] = False
    if "role" in details:
        fields |= {"user_id": UUID(session["role_id"]), "user_name": details["role"]}
        fields |= {"is_root": False, "policy": Policy([])}
    # A user's base policy has always been about S3, where `"Action": "*"` must not come to mean
    # IAM as well. Its Deny statements apply everywhere.
    base: Sequence[Statement] = fields["policy"].statements
    denials = [statement for statement in base if not statement.decision.allowed]
    return fields | {
        "policy": Policy([*base, *statements]),
        "iam_policy": Policy([*denials, *statements]),
    }


def session_policy(inline: str, managed: list[list[Any]]) -> Policy | None:
    """What limits a session; None if nothing does. `managed` is from `managed_documents`."""
    texts = [text for _, text in _documents(managed)] + [inline]
    limits = [one for text in texts if text for one in _statements(text, "session policy")]
    return Policy(limits) if inline or managed else None


def _session(row: dict[str, Any]) -> Session:
    return Session(
        access_key=row["id"],
        token_digest=row["token_digest"],
        name=row["name"] if row["role_id"] else None,
        issued_at=datetime.fromisoformat(row["created"]),
        policy=session_policy(row["policy"], row["managed"]),
        claims=login_keys.load(row["claims"]),
        is_full_login=not (row["role_id"] or row["policy"] or row["source_key_id"]),
    )


def _documents(managed: list[list[Any]]) -> Iterator[tuple[str, str]]:
    for arn, text in managed:
        if arn in BUILT_IN:
            yield arn, BUILT_IN[arn].document
        elif text is not None:
            yield arn, text


def held_statements(text: str, holder: str, policy: str) -> tuple[Statement, ...]:
    """The statements of an inline policy with this name, or of a managed one with this ARN."""
    return _statements(text, f"policy {policy.rpartition('/')[2]} of {holder}", holder, policy)


@lru_cache(maxsize=256)
def _statements(
    text: str, label: str, holder: str | None = None, policy: str | None = None
) -> tuple[Statement, ...]:
    """Compiled statements whose decisions name the policy."""
    named = []
    for statement in compile_policy(json.loads(text)).statements:
        reason = statement.decision.reason.replace("the user policy", f"the {label}")
        decision = statement.decision._replace(reason=reason, holder=holder, policy=policy)
        named.append(replace(statement, decision=decision))
    return tuple(named)
