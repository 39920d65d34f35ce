"""Translates a MinIO policy into an IAM policy that allows and denies the same requests. Pure.

Where that is impossible the result allows less, and a finding says so.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from objstore_core.base.errors import MalformedPolicyDocument
from objstore_core.tenants.minio import actions, conditions
from objstore_core.tenants.minio.conditions import Conditions
from objstore_core.tenants.policy import purposes, variables
from objstore_core.tenants.policy.parser import (
    ARN_PREFIX,
    MAX_POLICY_BYTES,
    VERSIONS,
    parse_identity_policy,
)
from objstore_core.tenants.policy.patterns import Patterns
from objstore_core.tenants.policy.vocabulary import ACTIONS

MAX_TRANSLATED_BYTES = 8 * MAX_POLICY_BYTES

_Statement = dict[str, Any]

_ELEMENTS = {
    "Sid", "Effect", "Principal", "Action", "NotAction", "Resource", "NotResource", "Condition",
}  # fmt: skip
_NOTHING = {"Effect": "Allow", "Action": "s3:GetObject", "NotResource": "*"}
_WHILE_UPLOADING: Conditions = {"Null": {"s3:ObjectCreationOperation": ["false"]}}
_PRIVATE: Conditions = {"StringEquals": {"s3:x-amz-acl": ["private"]}}
_WHOLE_BUCKET = re.compile(r"([^/]+)/\**")
_PLAIN_BUCKET = re.compile(r"[^*?/]*(\*+|\*+/\*+)?|[^*?/]+/.*|[^/]+/.*[^*/].*", re.S)


@dataclass(frozen=True)
class Finding:
    """Something to know about a statement, which is numbered from 1."""

    statement: int
    message: str
    # Some requests that MinIO allowed are denied here.
    is_loss: bool = False

    def __str__(self) -> str:
        return f"statement {self.statement}: {self.message}"


@dataclass(frozen=True)
class Translation:
    """`source` is MinIO's document and `document` is ours, both as JSON text."""

    source: str
    document: str
    findings: tuple[Finding, ...]

    def require_exact(self) -> Translation:
        """Raise `MalformedPolicyDocument` if a part of the policy could not be carried."""
        if lost := [str(finding) for finding in self.findings if finding.is_loss]:
            raise MalformedPolicyDocument(f"Unsupported policy: {'; '.join(lost)}.")
        return self


def translate(text: str) -> Translation:
    """Translate JSON text. `MalformedPolicyDocument` names a mistake in it."""
    text = text.removeprefix("\ufeff")
    statements: list[_Statement] = []
    findings: list[Finding] = []
    implied: dict[str, str] = {}
    place = ""
    try:
        document = json.loads(text)
        for number, given in enumerate(_listed(document), start=1):
            place = f"statement {number}: "
            translator = _Translator(given, number, findings)
            statements += translator.statements()
            implied |= translator.implied
    except RecursionError:
        raise MalformedPolicyDocument("Invalid policy: it is nested too deeply.") from None
    except ValueError as error:
        raise MalformedPolicyDocument(f"Invalid policy: {place}{error}.") from None
    statements += [
        {
            "Effect": "Allow",
            "Action": [action],
            "Resource": [f"{ARN_PREFIX}*"],
            "Condition": purposes.condition(purpose),
        }
        for action, purpose in implied.items()
    ]
    translated = _compact({"Version": VERSIONS[0], "Statement": statements or [_NOTHING]})
    if len(translated) > MAX_TRANSLATED_BYTES:
        raise MalformedPolicyDocument("The policy is too large once translated. Split it in two.")
    parse_identity_policy(translated, is_stored=True)
    return Translation(_compact(document), translated, tuple(findings))


def is_blank(text: str) -> bool:
    """Whether this is how MinIO says that a service account has no policy of its own."""
    try:
        document = json.loads(text or "null")
    except ValueError, RecursionError:
        return False
    return document is None or (isinstance(document, dict) and not any(document.values()))


def _compact(document: object) -> str:
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def _listed(document: object) -> list[Any]:
    if not isinstance(document, Mapping):
        raise ValueError("it must be a JSON object")
    if (size := len(_compact(document).encode())) > MAX_POLICY_BYTES:
        raise ValueError(f"it has {size} bytes; the limit is {MAX_POLICY_BYTES}")
    if "\\u0000" in _compact(document):
        raise ValueError("it contains a NUL character")
    if unknown := document.keys() - {"Version", "Id", "ID", "Statement"}:
        raise ValueError(f"unknown element {min(unknown)!r}")
    if document.get("Version") not in (None, "", *VERSIONS):
        raise ValueError(f"Version must be {VERSIONS[0]}")
    listed = document.get("Statement") or []
    return listed if isinstance(listed, list) else [listed]


class _Translator:
    """Translates one statement, and adds to `findings`. Raises ValueError for a mistake."""

    def __init__(self, given: object, number: int, findings: list[Finding]) -> None:
        if not isinstance(given, Mapping) or given.get("Effect") not in ("Allow", "Deny"):
            raise ValueError("a statement must be an object whose Effect is Allow or Deny")
        if unknown := given.keys() - _ELEMENTS:
            raise ValueError(f"unknown element {min(unknown)!r}")
        self._given, self._number, self._findings = given, number, findings
        self._is_deny = given["Effect"] == "Deny"
        self._actions, self._not_action = _either(given, "Action")
        self._resources, self._not_resource = _either(given, "Resource")
        if not self._actions:
            raise ValueError("Action or NotAction is required")
        self._conditions: Conditions = {}
        # Actions to allow on all buckets, each for one purpose only.
        self.implied: dict[str, str] = {}

    def statements(self) -> list[_Statement]:
        self._check_actions()
        try:
            self._conditions, problems = conditions.translate(self._given.get("Condition") or {})
        except conditions.NeverHolds as reason:
            self._note(f"it is left out, because it never applied: {reason}")
            return []
        for problem in problems:
            outcome = "denies without that condition" if self._is_deny else "allows nothing"
            self._note(f"{problem}, so the statement {outcome}", is_loss=True)
        problems += self._replace_unknown_variables()
        if problems and not self._is_deny:
            return []
        if "*" in self._actions and not self._not_action:
            if self._resources and (self._not_resource or "*" not in self._patterns()):
                if not self._is_deny:
                    # MinIO ignores the resource here, but whoever wrote one meant a limit.
                    self._note('"*" allows only its resources, not all buckets and admin calls')
                    return list(self._on_s3())
                self._note('as at MinIO, the action "*" applies to all buckets and to admin calls')
            self._resources, self._not_resource = ["*"], False
        return [*self._on_s3(), *self._on_other_services()]

    def _replace_unknown_variables(self) -> list[str]:
        """Make the resources cover whatever such a variable could mean. Returns the problems."""
        problems = list(variables.of_statement({"Resource": self._resources}))
        for problem in problems:
            outcome = "denies for any value" if self._is_deny else "allows nothing"
            self._note(f"{problem}, so the statement {outcome}", is_loss=True)
        if problems and not self._not_resource:
            self._resources = [re.sub(r"\$\{[^}]*\}?", "*", one) for one in self._resources]
        return problems

    def _check_actions(self) -> None:
        for action in self._actions:
            service, colon, _ = action.lower().partition(":")
            if not colon and action != "*":
                raise ValueError(f"the action {action!r} must have the form service:Action")
            if service == "s3" and not actions.matching([action], ACTIONS):
                if not actions.matching([action], actions.UNUSED):
                    raise ValueError(f"unknown action {action!r}")
                self._note(f"no request needs the action {action} here")
            elif action in actions.SET_ACL and not (self._is_deny or self._not_action):
                self._note(f"as at MinIO, {action} does not allow sharing through an ACL")

    def _named(self, among: frozenset[str]) -> frozenset[str]:
        found = actions.matching(self._actions, among)
        if found & actions.GET_OBJECT:
            found |= actions.GET_OBJECT
        return among - found if self._not_action else found

    def _patterns(self) -> list[str]:
        """The S3 resources without their ARN prefix."""
        for resource in self._resources:
            if resource != "*" and not resource.startswith((ARN_PREFIX, "arn:minio:")):
                raise ValueError(f"the resource {resource!r} must start with {ARN_PREFIX}")
        return [
            conditions.with_our_variables(resource.removeprefix(ARN_PREFIX))
            for resource in self._resources
            if not resource.startswith("arn:minio:")
        ]

    def _on_s3(self) -> Iterator[_Statement]:
        ours = actions.decided(self._named(ACTIONS), is_deny=self._is_deny)
        if not ours:
            return
        if not self._patterns():
            raise ValueError("a statement with S3 actions needs a Resource")
        if self._is_deny:
            yield from self._on_resources(ours, {})
            return
        yield from self._on_resources(ours - actions.SET_ACL, {})
        yield from self._on_resources(ours & actions.SET_ACL, _PRIVATE)
        if "s3:PutObject" in ours and "s3:PutObjectTagging" not in ours:
            yield from self._on_resources(frozenset({"s3:PutObjectTagging"}), _WHILE_UPLOADING)
        if "s3:GetObject" in ours:
            copying = purposes.condition(purposes.COPY)
            yield from self._on_resources(actions.GET_TAGS - ours, copying)
            self.implied["s3:ListBucket"] = purposes.MISSING_KEY
        if ours & {"s3:ListBucket", "s3:GetBucketLocation"}:
            self.implied["s3:ListAllMyBuckets"] = purposes.USABLE_BUCKETS

    def _on_resources(self, ours: frozenset[str], extra: Conditions) -> Iterator[_Statement]:
        """MinIO matches a bucket's own actions against `bucket/`, and we against `bucket`."""
        patterns = self._patterns()
        buckets = [bucket for one in patterns if (bucket := _bucket_pattern(one))]
        groups = [(ours, patterns + buckets)]
        if not all(map(_PLAIN_BUCKET.fullmatch, patterns)):
            # A wildcard inside a bucket's name can match keys too, so each kind gets its own list.
            groups = [(ours & actions.ON_OBJECTS, patterns), (ours - actions.ON_OBJECTS, buckets)]
        contents = [one if one.endswith("*") else f"{one}/*" for one in buckets]
        if self._is_deny != self._not_resource:
            contents += patterns
        if {*contents, *buckets} != {*patterns, *buckets}:
            groups = [(group - actions.OBJECT_ACL, names) for group, names in groups]
            groups.append((ours & actions.OBJECT_ACL, contents))
        for group, names in groups:
            name = "NotResource" if self._not_resource and names else "Resource"
            arns = [ARN_PREFIX + one for one in names or (["*"] if self._not_resource else [])]
            if group and arns:
                element = actions.element(group, self._actions)
                yield self._statement(element | {name: list(dict.fromkeys(arns))}, extra)

    def _on_other_services(self) -> Iterator[_Statement]:
        """Admin calls have no resource. Only a Deny is carried for the services that remain."""
        if self._not_action:
            covers_all = Patterns(self._patterns()).matches("/") != self._not_resource
            names = sorted(self._named(actions.ADMIN)) if covers_all else []
        else:
            everything = "*" if self._is_deny else "admin:*"
            names = [everything if one == "*" else one for one in self._actions]
            names = sorted(one for one in names if not one.lower().startswith("s3:"))
        for name in list(names):
            if not (self._is_deny or name.lower().startswith("admin:")):
                names.remove(name)
                is_minios = name.lower().startswith(("kms:", "sts:", "s3express:", "s3tables:"))
                self._note(f"allowing {name} has no effect here", is_loss=not is_minios)
        if names:
            yield self._statement({"Action": names, "Resource": ["*"]}, {})

    def _statement(self, elements: _Statement, extra: Conditions) -> _Statement:
        both = conditions.merged(self._conditions, extra)
        return {"Effect": self._given["Effect"], **elements} | ({"Condition": both} if both else {})

    def _note(self, message: str, *, is_loss: bool = False) -> None:
        self._findings.append(Finding(self._number, message, is_loss))


def _bucket_pattern(pattern: str) -> str | None:
    """What matches the names of the buckets to which MinIO applies the pattern."""
    if whole := _WHOLE_BUCKET.fullmatch(pattern):
        return whole[1]
    is_literal = "*" not in pattern and "?" not in pattern
    return pattern if "/" not in pattern and (is_literal or pattern.endswith("*")) else None


def _either(given: Mapping[str, Any], name: str) -> tuple[list[str], bool]:
    """The strings of an element or of its negation, and whether it is the negation."""
    plain, negated = given.get(name), given.get(f"Not{name}")
    if plain and negated:
        raise ValueError(f"only one of {name} and Not{name} is allowed")
    element = plain or negated or []
    listed = element if isinstance(element, list) else [element]
    if not all(isinstance(one, str) and one for one in listed):
        raise ValueError(f"{name} must be a string or a list of strings")
    return listed, bool(negated)
