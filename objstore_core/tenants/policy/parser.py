"""Validating and compiling policy documents."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from objstore_core.base.errors import MalformedPolicy, MalformedPolicyDocument
from objstore_core.tenants.policy.conditions import parse_conditions
from objstore_core.tenants.policy.fail_closed import strictest
from objstore_core.tenants.policy.patterns import Patterns
from objstore_core.tenants.policy.statements import EVERYONE, Decision, Policy, Statement
from objstore_core.tenants.policy.variables import of_statement, problems
from objstore_core.tenants.policy.vocabulary import ACTIONS, TABLE_ACTIONS

VERSIONS = ("2012-10-17", "2008-10-17")
MAX_POLICY_BYTES = 20 << 10
ARN_PREFIX = "arn:aws:s3:::"

_ELEMENTS = {"Sid", "Effect", "Action", "NotAction", "Resource", "NotResource", "Condition"}
_ACCOUNT = re.compile(r"(?:arn:aws:iam::)?([0-9]{12}|[0-9a-f]{64})(?::root)?")
# In an ARN, a tenant's name can stand for its account id.
_IDENTITY = re.compile(
    r"arn:aws:(iam|sts)::[^:*?]+:(root|(user|role|assumed-role|federated-user)/[^*?]+)"
)
_ACTION = re.compile(r"\*|[A-Za-z0-9*-]+:[A-Za-z0-9*?_-]+")
_Document = Mapping[str, Any]


def validate_user_policy(document: object) -> Policy:
    """Compile a policy that is about to be saved. `MalformedPolicyDocument` names the mistake."""
    try:
        _check_size(json.dumps(document))
        policy = _compile(document, "user_policy", strict=True)
        _check_variables(document)
        return policy
    except (ValueError, RecursionError) as error:
        raise MalformedPolicyDocument(f"Invalid policy: {error}.") from None


def compile_policy(document: object, source: str = "user_policy") -> Policy:
    """Compile a stored user policy, which may predate strict validation.

    It fails closed: an Allow that is not understood is skipped, and such a Deny has no condition.
    """
    try:
        return _compile(document, source, strict=False)
    except ValueError as error:
        raise MalformedPolicyDocument(f"Invalid policy: {error}.") from None


def parse_bucket_policy(text: str, bucket: str, *, is_stored: bool = False) -> Policy:
    """Compile a bucket's policy from JSON text. `MalformedPolicy` names the mistake.

    A stored policy has no size limit, because renaming one of its principals can lengthen it.
    """
    try:
        if not is_stored:
            _check_size(text)
        document = json.loads(text, object_pairs_hook=_without_duplicates)
        # Refuses what could not be sent back in a response: NaN and lone surrogates.
        json.dumps(document, ensure_ascii=False, allow_nan=False).encode()
        policy = _compile(document, "bucket_policy", strict=True, bucket=bucket)
        if not is_stored:
            _check_variables(document)
        return policy
    except RecursionError:
        raise MalformedPolicy("Invalid policy: it is nested deeper than 6 levels.") from None
    except ValueError as error:
        raise MalformedPolicy(f"Invalid policy: {error}.") from None


def parse_identity_policy(text: str, *, is_stored: bool = False) -> Policy:
    """Compile an inline, managed or session policy that is about to be saved."""
    return _parse_iam(text, "user_policy", _identity_statement, is_stored=is_stored)


def parse_trust_policy(text: str, *, is_stored: bool = False) -> Policy:
    """Compile a role's trust policy. Its statements apply to any resource."""
    return _parse_iam(text, "trust_policy", _trust_statement, is_stored=is_stored)


def _parse_iam(
    text: str,
    source: str,
    compile_statement: Callable[[_Document, Decision, bool], Statement],
    *,
    is_stored: bool = False,
) -> Policy:
    place = ""
    try:
        if not is_stored:
            _check_size(text)
        document = json.loads(text, object_pairs_hook=_without_duplicates)
        json.dumps(document, ensure_ascii=False, allow_nan=False).encode()
        statements, sids = [], set()
        for position, given in enumerate(_listed(document, strict=True, may_be_empty=False)):
            place = f"statement {position + 1}: "
            decision = _decision(given, source, position)
            variables = document.get("Version") == VERSIONS[0]
            statements.append(compile_statement(given, decision, variables))
            if given.get("Sid") and given["Sid"] in sids:
                raise ValueError("another statement has the same Sid")
            sids.add(given.get("Sid"))
        place = ""
        if not is_stored:
            _check_variables(document)
    except RecursionError:
        raise MalformedPolicyDocument("Invalid policy: it is nested too deeply.") from None
    except ValueError as error:
        raise MalformedPolicyDocument(f"Invalid policy: {place}{error}.") from None
    return Policy(statements)


def _identity_statement(given: _Document, decision: Decision, variables: bool) -> Statement:
    """Unknown actions are accepted, as at AWS, and have no effect."""
    statement = _statement(given, decision, variables, None)
    for action in _strings(_either(given, "Action"), "Action"):
        if not _ACTION.fullmatch(action):
            raise ValueError(f"the action {action!r} must have the form service:Action")
    for resource in _strings(_either(given, "Resource"), "Resource"):
        if resource != "*" and not resource.startswith("arn:"):
            raise ValueError(f"the resource {resource!r} must be * or an ARN")
    return statement


def _trust_statement(given: _Document, decision: Decision, variables: bool) -> Statement:
    if not given.keys().isdisjoint(("Resource", "NotResource", "NotPrincipal")):
        raise ValueError("a trust policy has no Resource, NotResource or NotPrincipal")
    for action in _strings(_either(given, "Action"), "Action"):
        if action != "*" and not action.lower().startswith("sts:"):
            raise ValueError(f"the action {action!r} must start with sts:")
    return _statement({**given, "Resource": "*"}, decision, variables, "*")


def _check_variables(document: Any) -> None:
    if problem := next(problems(document), None):
        raise ValueError(problem)


def _check_size(text: str) -> None:
    if (size := len(text.encode())) > MAX_POLICY_BYTES:
        raise ValueError(f"it has {size} bytes; the limit is {MAX_POLICY_BYTES}")


def _without_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for name, value in pairs:
        if name in found:
            raise ValueError(f"{name!r} appears twice in one object")
        found[name] = value
    return found


def _listed(document: object, *, strict: bool, may_be_empty: bool) -> list[Any]:
    if not isinstance(document, Mapping):
        raise ValueError("it must be a JSON object")
    if document.get("Version", VERSIONS[1]) not in VERSIONS:
        raise ValueError(f"Version must be {' or '.join(VERSIONS)}")
    if strict:
        _check_elements(document, {"Version", "Id", "Statement"})
    listed = document.get("Statement")
    listed = [listed] if isinstance(listed, Mapping) else listed
    if not isinstance(listed, list) or not (listed or may_be_empty):
        raise ValueError("Statement must be a statement or a list of statements")
    return listed


def _compile(document: Any, source: str, *, strict: bool, bucket: str | None = None) -> Policy:
    listed = _listed(document, strict=strict, may_be_empty=not bucket)
    variables = document.get("Version") == VERSIONS[0]
    statements = []
    for position, given in enumerate(listed):
        try:
            decision = _decision(given, source, position)
            statements.append(_statement(given, decision, variables, bucket))
            if strict:
                _check_targets(given, bucket)
        except ValueError as error:
            if strict:
                raise ValueError(f"statement {position + 1}: {error}") from None
            decision = _decision(given, source, position)
            known = {name: given[name] for name in given.keys() & _ELEMENTS - {"Condition", "Sid"}}
            _as_written(known, decision, False, None)  # raises if even this is malformed
            if not decision.allowed and (denial := strictest(known, are_expanded=variables)):
                statements.append(_statement(denial, decision, False, None))
    return Policy(statements)


def _decision(given: object, source: str, position: int) -> Decision:
    if not isinstance(given, Mapping) or given.get("Effect") not in ("Allow", "Deny"):
        raise ValueError("a statement must be an object whose Effect is Allow or Deny")
    allowed = given["Effect"] == "Allow"
    reason = (
        f"Statement {given.get('Sid') or position + 1} of the {source.replace('_', ' ')}"
        f" {'allows' if allowed else 'denies'} it."
    )
    return Decision(allowed, reason, source, given, position)


def _statement(
    given: _Document, decision: Decision, variables: bool, bucket: str | None
) -> Statement:
    statement = _as_written(given, decision, variables, bucket)
    if not any(of_statement(given, are_expanded=variables)):
        return statement
    if stricter := strictest(given, are_expanded=variables):
        return _as_written(stricter, decision, variables, bucket)
    return replace(statement, resources=Patterns([]), not_resource=False)


def _as_written(
    given: _Document, decision: Decision, variables: bool, bucket: str | None
) -> Statement:
    _check_elements(given, _ELEMENTS | {"Principal", "NotPrincipal"} if bucket else _ELEMENTS)
    if decision.allowed and "NotPrincipal" in given:
        raise ValueError("NotPrincipal can be used only with Deny")
    return Statement(
        decision=decision,
        actions=Patterns(_strings(_either(given, "Action"), "Action"), ignore_case=True),
        not_action="NotAction" in given,
        resources=Patterns(
            _strings(_either(given, "Resource"), "Resource"),
            variables=variables,
            unstated_matches=decision.allowed == ("NotResource" in given),
        ),
        not_resource="NotResource" in given,
        principals=_principals(_either(given, "Principal")) if bucket else None,
        not_principal="NotPrincipal" in given,
        conditions=parse_conditions(
            given.get("Condition", {}), variables=variables, is_deny=not decision.allowed
        ),
    )


def _check_elements(given: _Document, known: set[str]) -> None:
    if unknown := given.keys() - known:
        raise ValueError(f"unknown element {min(unknown)!r}")
    for label in given.keys() & {"Id", "Sid"}:
        if isinstance(given[label], list | dict):
            raise ValueError(f"{label} must be a string")


def _check_action(action: str) -> None:
    if not any(map(Patterns([action], ignore_case=True).matches, (*ACTIONS, *TABLE_ACTIONS))):
        raise ValueError(f"unknown action {action!r}")


def _check_targets(given: _Document, bucket: str | None) -> None:
    for action in set(_strings(_either(given, "Action"), "Action")) - ACTIONS:
        _check_action(action)
    for resource in _strings(_either(given, "Resource"), "Resource"):
        if resource != "*" and not resource.startswith(ARN_PREFIX):
            raise ValueError(f"the resource {resource!r} must start with {ARN_PREFIX}")
        name = resource.removeprefix(ARN_PREFIX).partition("/")[0]
        if bucket and not Patterns([name]).matches(bucket):
            raise ValueError(f"the resource {resource!r} is outside the bucket {bucket}")


def _either(given: _Document, name: str) -> object:
    if (name in given) == (f"Not{name}" in given):
        raise ValueError(f"exactly one of {name} and Not{name} is required")
    return given.get(name, given.get(f"Not{name}"))


def _strings(element: object, name: str) -> list[str]:
    listed: list[Any] = element if isinstance(element, list) else [element]
    if not listed or not all(isinstance(one, str) and one for one in listed):
        raise ValueError(f"{name} must be a string or a list of strings")
    return listed


def _principals(element: object) -> frozenset[str]:
    """`*`, account ids, canonical ids and ARNs."""
    element = {"AWS": element} if element == EVERYONE else element
    if not isinstance(element, Mapping) or not element:
        raise ValueError('Principal must be "*" or an object such as {"AWS": "123456789012"}')
    _check_elements(element, {"AWS", "CanonicalUser", "Service", "Federated"})
    names = set()
    for kind, listed in element.items():
        for name in _strings(listed, "Principal"):
            if kind in ("Service", "Federated"):
                names.add(f"{kind}:{name}")
            elif account := _ACCOUNT.fullmatch(name):
                names.add(account[1])
            elif name == EVERYONE or _IDENTITY.fullmatch(name):
                names.add(name)
            else:
                raise ValueError(f"the principal {name!r} is neither an account id nor an IAM ARN")
    return frozenset(names)
