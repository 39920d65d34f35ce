"""Carries `Deny` statements over from a policy that loses a collision, since they revoke access."""

from __future__ import annotations

from typing import Any

from objstore_site.recovery.protection import statements_of

Policy = dict[str, Any]


def added(policy: Policy, loser: Policy, base: Policy | None = None) -> Policy | None:
    """`policy`, which may be empty, with the denials that only `loser` has; None if there are none.

    Those of the `base` are left out, because the winner has removed them.
    """
    known = [_without_sid(one) for one in (*statements_of(policy), *statements_of(base or {}))]
    denials = [
        _without_sid(one)
        for one in statements_of(loser)
        if one.get("Effect") == "Deny" and _without_sid(one) not in known
    ]
    # The loser's `Version` applies if the winner has none, since its policy variables need it.
    return loser | policy | {"Statement": [*statements_of(policy), *denials]} if denials else None


def _without_sid(statement: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in statement.items() if name != "Sid"}
