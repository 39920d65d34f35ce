"""The strictest reading of a stored statement whose variables or keys cannot be evaluated."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from objstore_core.tenants.policy import variables


def strictest(statement: Mapping[str, Any], *, are_expanded: bool) -> dict[str, Any] | None:
    """A Deny for any value of such a variable, or an Allow for none. None allows nothing.

    The statement must be otherwise valid.
    """

    def is_unclear(element: str, value: object) -> bool:
        return any(variables.of_statement({element: value}, are_expanded=are_expanded))

    result, is_deny = {**statement, "Condition": {}}, statement["Effect"] == "Deny"
    if given := statement.get(name := "Resource" if is_deny else "NotResource"):
        texts = [given] if isinstance(given, str) else given
        result[name] = [variables.widened(one, are_expanded=are_expanded) for one in texts]
    if is_deny and is_unclear("Principal", statement.get("Principal")):
        result["Principal"] = "*"
    for operator, keys in statement.get("Condition", {}).items():
        for key, values in keys.items():
            # A value that matches nothing already makes a Deny wider under `StringNotLike`,
            # and an Allow narrower under `StringLike`.
            doubtful = [] if is_deny == ("Not" in operator) else values
            if not is_unclear("Condition", {operator: {key: doubtful}}):
                result["Condition"].setdefault(operator, {})[key] = values
            elif not is_deny:
                return None
    return result
