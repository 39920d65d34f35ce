"""Finds statements of a valid policy that probably do not do what their author meant."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Any, NamedTuple

from objstore_core.tenants.policy.parser import ARN_PREFIX
from objstore_core.tenants.policy.patterns import Patterns
from objstore_core.tenants.policy.statements import EVERYONE, Policy, Statement
from objstore_core.tenants.policy.vocabulary import ACTIONS, TABLE_ACTIONS

_OBJECT_ACTION = re.compile(
    r"s3:((Get|Put|Delete|Restore|Update)?Object|Replicate|Bypass|InitiateReplication"
    r"|AbortMultipartUpload|ListMultipartUploadParts|ListObjectAnnotations)"
)
_ACCOUNT_ACTIONS = ("s3:ListAllMyBuckets", "s3:ListenNotification")
_VARIABLE = re.compile(r"\$\{[^}]*\}")
_NEEDS = {
    "object": f"objects, such as {ARN_PREFIX}BUCKET/*",
    "bucket": f"a bucket, such as {ARN_PREFIX}BUCKET",
    "account": "the resource *",
}


class PolicyWarning(NamedTuple):
    """`position` is the statement's, from 0."""

    position: int
    message: str


def find_warnings(policy: Policy, exists: Callable[[str], bool]) -> list[PolicyWarning]:
    """`exists` says whether a principal's ARN or id names somebody."""
    found = [
        PolicyWarning(statement.decision.position or 0, message)
        for statement in policy.statements
        for message in (
            *_about_actions(statement),
            *_about_resources(statement),
            *_about_principals(statement, exists),
        )
    ]
    return sorted(found, key=lambda one: one.position)


def _about_actions(statement: Statement) -> Iterator[str]:
    written = statement.decision.statement or {}
    offered = {kind for one in _listed(written.get("Resource", "*")) for kind in _kinds_of(one)}
    for action in dict.fromkeys(_listed(written.get("Action", []))):
        if not action.lower().startswith("s3:"):
            continue
        if not (needed := _kinds_for(action)):
            yield f"There is no action {action}."
        elif needed.isdisjoint(offered):
            yield f"{action} fits none of its resources. It applies to {_NEEDS[max(needed)]}."


def _about_resources(statement: Statement) -> Iterator[str]:
    written = statement.decision.statement or {}
    for resource in _listed(written.get("Resource") or written.get("NotResource", [])):
        if resource != resource.rstrip():
            yield f"The resource {resource!r} matches only names that end with white space."


def _about_principals(statement: Statement, exists: Callable[[str], bool]) -> Iterator[str]:
    for name in sorted(statement.principals or ()):
        if (
            name != EVERYONE
            and not name.startswith(("Service:", "Federated:"))
            and not exists(name)
        ):
            yield f"The principal {name} does not exist."
    if statement.decision.source == "bucket_policy" and Policy([statement]).is_public:
        yield "It gives access to everyone, including anonymous requests."


@lru_cache(maxsize=512)
def _kinds_for(pattern: str) -> frozenset[str]:
    """The kinds of resource that the matching actions apply to."""
    matching = filter(Patterns([pattern], ignore_case=True).matches, (*ACTIONS, *TABLE_ACTIONS))
    return frozenset(map(_kind_of_action, matching))


def _kind_of_action(action: str) -> str:
    if action in _ACCOUNT_ACTIONS:
        return "account"
    return "object" if _OBJECT_ACTION.match(action) or action in TABLE_ACTIONS else "bucket"


def _kinds_of(resource: str) -> set[str]:
    if Patterns([resource]).matches(f"{ARN_PREFIX}*"):
        return set(_NEEDS)
    *fields, name = _VARIABLE.sub("x", resource).split(":", 5)
    if not Patterns([":".join(fields) + ":"]).matches(ARN_PREFIX):
        return set()
    if "/" in name:
        return {"object"}
    return {"bucket", "object"} if "*" in name else {"bucket"}


def _listed(value: Any) -> list[str]:
    return value if isinstance(value, list) else [value]
