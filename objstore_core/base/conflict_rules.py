"""What survives when two copies changed the same access rule, whichever engine merges them.

The engine chooses the winner. These pure functions add the restrictions that the loser was
promised. Locks are merged in commits, so their rules are in `objects/sql/conflict_rules.sql`.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

Policy = dict[str, Any]
Row = dict[str, Any]

MERGED_DENIALS = "merged-denials"
# Table, column, and the value of that column which refuses access. That value wins, because
# enabling something again is easy, while a leaked credential does its harm at once.
SWITCHES = (
    ("access_key", "enabled", False),
    ("account_user", "suspended", True),
    ("api_token", "revoked", True),
    ("auth_user", "is_active", False),
    ("identity_source", "enabled", False),
    ("kms_key", "enabled", False),
    ("ssh_key", "revoked", True),
    ("tenant", "suspended", True),
)


def switched_off(table: str, *sides: Row | None) -> Row:
    """The columns that keep a row off if any side disabled it, or deleted it (None)."""
    return {
        column: off
        for name, column, off in SWITCHES
        if name == table and any(row is None or row[column] == off for row in sides)
    }


def statements_of(policy: Policy) -> list[dict[str, Any]]:
    """A policy may have a single statement instead of a list."""
    found = policy.get("Statement", [])
    return found if isinstance(found, list) else [found]


def with_denials(policy: Policy, loser: Policy, base: Policy | None = None) -> Policy | None:
    """`policy`, which may be empty, with the denials that only `loser` has; None if there are none.

    A `Deny` is a revocation, and adding one never grants anything. Those of the `base` are left
    out, because the winner has removed them.
    """
    known = [_without_sid(one) for one in (*statements_of(policy), *statements_of(base or {}))]
    denials = [
        _without_sid(one)
        for one in statements_of(loser)
        if one.get("Effect") == "Deny" and _without_sid(one) not in known
    ]
    # The loser's `Version` applies if the winner has none, since its policy variables need it.
    return loser | policy | {"Statement": [*statements_of(policy), *denials]} if denials else None


def restricted_document(kind: str, winner: str | None, loser: str | None) -> str | None:
    """A bucket's document with the loser's restrictions; None if the winner's stays as it is.

    Each switch of a public access block acts as a `Deny`. Other documents cannot be combined.
    """
    if kind == "policy":
        return _text_with_denials(winner, loser)
    if kind != "public_access":
        return None
    own = json.loads(winner or "{}")
    merged = own | {name: True for name, is_on in json.loads(loser or "{}").items() if is_on}
    return None if merged == own else json.dumps(merged)


def restricted_columns(table: str, winner: Row, loser: Row) -> Row:
    """The columns of an identity that must change for it to have the loser's denials.

    A denial means the same wherever its policy is stored.
    """
    found: Row = {"inline_policies": _inline_policies(winner, loser)}
    if table == "account_user":
        found["policy"] = with_denials(winner["policy"], loser["policy"])
    elif table == "iam_role":
        found["trust_policy"] = _text_with_denials(winner["trust_policy"], loser["trust_policy"])
    elif table == "iam_policy":
        found["versions"] = _policy_versions(winner, loser)
    elif table == "iam_service_account" and loser["policy"]:
        # Without a policy the key has all rights of its user, so the loser's then applies whole.
        own, other = winner["policy"], loser["policy"]
        if policy := _text_with_denials(own, other) if own else other:
            found |= {"policy": policy, "policy_source": ""}
    return {name: value for name, value in found.items() if value is not None}


def with_attached_denials(winner: Row, loser: Row, policies: Iterable[Row]) -> Row:
    """`loser`, with the denials of the `policies` that only it has attached as an inline policy.

    Attaching those to the winner would also grant what they allow, which it may have revoked.
    """
    arns = set(loser.get("attached_policies", ())) - set(winner.get("attached_policies", ()))
    named = {(str(loser["tenant_id"]), arn.rpartition("/")[2].lower()) for arn in arns}
    inline = dict(loser.get("inline_policies", {}))
    for policy in policies:
        if (str(policy["tenant_id"]), policy["name"].lower()) in named:
            document = policy["versions"][policy["default_version"]].get("document")
            if text := _text_with_denials(inline.get(MERGED_DENIALS), document):
                inline[MERGED_DENIALS] = text
    return loser | {"inline_policies": inline}


def with_common_attachments(winner: Row, loser: Row, policies: Iterable[Row]) -> Row:
    """`winner`, with only the denials of the policies that the loser does not have attached.

    Without a common ancestor, the winner's attachment cannot be told from the loser's revocation.
    """
    own: list[str] = winner.get("attached_policies", [])
    common = [arn for arn in own if arn in loser.get("attached_policies", own)]
    if common == own:
        return winner
    return with_attached_denials(loser, winner, policies) | {"attached_policies": common}


def _inline_policies(winner: Row, loser: Row) -> Row | None:
    own: Row = winner.get("inline_policies", {})
    changed = {
        name: policy
        for name, text in loser.get("inline_policies", {}).items()
        if (policy := _text_with_denials(own.get(name), text))
    }
    return own | changed if changed else None


def _policy_versions(winner: Row, loser: Row) -> Row | None:
    own, other = (row["versions"][row["default_version"]] for row in (winner, loser))
    if not (document := _text_with_denials(own.get("document"), other.get("document"))):
        return None
    # The MinIO policy that it was translated from no longer describes it.
    kept = {name: value for name, value in own.items() if name != "source"}
    return {**winner["versions"], winner["default_version"]: kept | {"document": document}}


def _text_with_denials(winner: str | None, loser: str | None) -> str | None:
    policy = with_denials(json.loads(winner or "{}"), json.loads(loser or "{}"))
    return json.dumps(policy) if policy else None


def _without_sid(statement: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in statement.items() if name != "Sid"}
