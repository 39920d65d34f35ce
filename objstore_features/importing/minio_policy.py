"""Giving a MinIO bucket policy the same effect here.

MinIO applies a bucket policy to anonymous requests only. Here, as in S3, it applies to everyone.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from typing import Any

from objstore_core.base.errors import MalformedPolicy

Json = dict[str, Any]

_ANONYMOUS = {"aws:PrincipalType": "Anonymous"}
# What can have another value for a signed request than for an anonymous one.
_ABOUT_THE_CALLER = re.compile(
    r"\$\{|aws:(user|principal|groups)|jwt:|ldap:|s3:(authtype|signature|x-amz-content-sha256)",
    re.IGNORECASE,
)
# Conditions see our ids, so a Deny for such a version would never apply.
_BY_VERSION_ID = re.compile(r'"s3:versionid": (\[[^]]*|"[^"]*)-', re.IGNORECASE)


def translate(text: str, report: Callable[[str], None]) -> str | None:
    """The policy for this store; None if no statement had an effect at MinIO."""
    try:
        policy = json.loads(text)
        statements = _listed(policy["Statement"])
        effective = [one for one in statements if _covers_anonymous(one)]
        # Plain grants give a signed-in user only what it gets by not signing. They stay as they
        # are, because `mc anonymous set none` does not remove statements with further conditions.
        is_plain = not any(
            one["Effect"] == "Deny" or _ABOUT_THE_CALLER.search(json.dumps(one))
            for one in effective
        )
        kept = effective if is_plain else [_for_anonymous(one) for one in effective]
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        raise MalformedPolicy("The source's policy is not a policy document.") from None
    if _BY_VERSION_ID.search(json.dumps(kept)):
        raise MalformedPolicy("A condition names a version by its id at MinIO.")
    if ignored := len(statements) - len(effective):
        report(f"Statements that name users were left out ({ignored}); MinIO ignores them too.")
    if kept == statements:
        return text
    return json.dumps(policy | {"Statement": kept}) if kept else None


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def _covers_anonymous(statement: Json) -> bool:
    """MinIO matches principals as patterns against an empty name."""
    principal = statement["Principal"]
    names = _listed(principal.get("AWS", []) if isinstance(principal, dict) else principal)
    if statement["Effect"] == "Deny":
        return any(not name.strip("*?") for name in names)
    return "*" in names


def _for_anonymous(statement: Json) -> Json:
    conditions = dict(statement.get("Condition") or {})
    for operator in ("StringEquals", "StringLike", "StringEqualsIgnoreCase"):
        keys = conditions.get(operator, {})
        if "aws:principaltype" not in map(str.lower, keys):
            conditions[operator] = keys | _ANONYMOUS
            return statement | {"Principal": "*", "Condition": conditions}
    raise MalformedPolicy("A statement cannot be limited to anonymous requests.")
