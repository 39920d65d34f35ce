"""A principal on whose behalf background work runs. `objstore_core.tenants.iam.delegating` makes
and loads it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True, kw_only=True)
class Delegation:
    """A user or a role by its id; with neither, the anonymous user. All fields are JSON values.

    It names no key, token or session, so it outlives them, but it keeps their restrictions.
    """

    user_id: str | None = None
    role_id: str | None = None
    # The statements of a token's scope.
    scope: Sequence[Mapping[str, Any]] | None = None
    # The ARN of the resource that the role was passed for, if it was not assumed.
    passed_for: str | None = None
    # Of a role's session.
    issued_at: str | None = None
    session_name: str | None = None
    session_policy: str = ""
    session_policy_arns: Sequence[str] = ()
    session_policy_ids: Sequence[str] = ()
    claims: Mapping[str, Sequence[str]] = field(default_factory=dict)
