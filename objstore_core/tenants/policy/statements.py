"""Compiled policies and their evaluation: a Deny wins over an Allow, and the default is no."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from objstore_core.tenants.policy.conditions import Condition
from objstore_core.tenants.policy.patterns import Context, Patterns, Undecided, no_context
from objstore_core.tenants.policy.recovered_keys import RECOVERED, may_match_original
from objstore_core.tenants.policy.vocabulary import ACTIONS, FILE_ACTIONS

EVERYONE = "*"


class Decision(NamedTuple):
    """Whether an action is allowed, and what decided it."""

    allowed: bool
    reason: str
    # user_policy, bucket_policy, token_scope, bucket_acl, object_acl, owner, credential or default
    source: str = "default"
    # The deciding statement as it was written, and its position from 0.
    statement: Mapping[str, Any] | None = None
    position: int | None = None
    # For a statement of IAM: who has the policy, such as `group staff`, and its name or ARN.
    holder: str | None = None
    policy: str | None = None

    def describe(self, action: str, resource: str, **facts: object) -> dict[str, object]:
        """The decision with what was asked, as JSON values."""
        return {**self._asdict(), "action": action, "resource": resource, **facts}

    @property
    def is_explicit_deny(self) -> bool:
        return not self.allowed and self.source != "default"


NOT_ALLOWED = Decision(False, "No policy statement or ACL grant allows it.")


@dataclass(frozen=True, kw_only=True, slots=True)
class Statement:
    """One statement. `principals` is None in a user's policy."""

    decision: Decision
    actions: Patterns
    not_action: bool
    resources: Patterns
    not_resource: bool
    principals: frozenset[str] | None = None
    not_principal: bool = False
    conditions: Sequence[Condition] = ()

    def covers(self, action: str) -> bool:
        """An Allow of all but an S3 action does not allow the same through the Iceberg catalog."""
        if self.not_action and self.decision.allowed:
            return not any(map(self.actions.matches, (action, *FILE_ACTIONS.get(action, ()))))
        return self.actions.matches(action) != self.not_action

    def applies(self, resource: str, context: Context, names: Collection[str]) -> bool:
        if self.principals is not None and self.principals.isdisjoint(names) != self.not_principal:
            return False
        try:
            matches = self.resources.matches(resource, context)
            if RECOVERED in resource and self.decision.allowed == self.not_resource:
                # What restricts a key also restricts its recovered copy.
                matches |= may_match_original(self.resources, resource, context)
            if matches == self.not_resource:
                return False
        except Undecided:
            return self.decision.allowed
        for condition in self.conditions:
            try:
                if not condition.holds(context, is_deny=not self.decision.allowed):
                    return False
            except Undecided:
                if not self.decision.allowed:
                    return False
        return True


class Policy:
    """A compiled policy document."""

    def __init__(self, statements: Sequence[Statement]) -> None:
        self._statements = sorted(statements, key=lambda one: one.decision.allowed)
        self._by_action: dict[str, list[Statement]] = {}
        self._grants: dict[str, list[re.Pattern[str]]] = {}
        self.has_conditions = any(one.conditions for one in statements)
        self.is_public = any(
            one.decision.allowed
            and EVERYONE in (one.principals or ())
            and not any(condition.restricts_callers for condition in one.conditions)
            for one in statements
        )

    @property
    def statements(self) -> Sequence[Statement]:
        return self._statements

    def decide(
        self, action: str, resource: str, context: Context = no_context, names: Collection[str] = ()
    ) -> Decision:
        """Evaluate for a caller whom `Principal` elements know by any of `names`."""
        for statement in self.statements_for(action):
            if statement.applies(resource, context, names):
                return statement.decision
        return NOT_ALLOWED

    def always_allows(self, action: str, resource: str) -> bool:
        """True only if `decide` allows this in every context. False decides nothing."""
        grants = self._grants.get(action)
        if grants is None:
            grants = self._unconditional_grants(action)
            if action in ACTIONS:
                self._grants[action] = grants
        for resources in grants:  # noqa: SIM110 - a generator would double the cost
            if resources.fullmatch(resource):
                return True
        return False

    def _unconditional_grants(self, action: str) -> list[re.Pattern[str]]:
        statements = self.statements_for(action)
        if not all(one.decision.allowed for one in statements):
            return []
        return [
            one.resources.fixed
            for one in statements
            if not (one.conditions or one.not_resource) and one.principals is None
        ]

    def statements_for(self, action: str) -> list[Statement]:
        """The statements about an action, those that deny first."""
        found = self._by_action.get(action)
        if found is None:
            found = [one for one in self._statements if one.covers(action)]
            if action in ACTIONS or action in FILE_ACTIONS:
                self._by_action[action] = found
        return found
