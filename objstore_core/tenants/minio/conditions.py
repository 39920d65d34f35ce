"""The conditions and variables of a MinIO policy, in the terms of our evaluator."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from objstore_core.tenants.policy import login_keys, variables
from objstore_core.tenants.policy.conditions import parse_conditions
from objstore_core.tenants.policy.patterns import no_context

# Operator -> key -> values.
Conditions = dict[str, dict[str, Any]]

_USER_NAME_KEYS = {"aws:userid": "aws:username", "ldap:username": login_keys.LOGIN_NAME}
_VARIABLES = _USER_NAME_KEYS | {"ldap:username": login_keys.FOLDER_NAME}
_USER_NAME_VARIABLE = re.compile(r"\$\{(aws:userid|ldap:username)\}")
# MinIO gives these the empty string when a request lacks them.
_NEVER_ABSENT = ("s3:versionid", "aws:referer", "aws:useragent")


class NeverHolds(Exception):
    """The condition is false for every request at MinIO."""


def with_our_variables(text: str) -> str:
    """The text with MinIO's variables for the user's name replaced by ours."""
    return _USER_NAME_VARIABLE.sub(lambda found: f"${{{_VARIABLES[found[1]]}}}", text)


def translate(element: object) -> tuple[Conditions, list[str]]:
    """Our conditions, and why any were left out. ValueError if the element is malformed."""
    if not isinstance(element, Mapping) or not all(
        isinstance(keys, Mapping) for keys in element.values()
    ):
        raise ValueError("Condition must map operators to objects")
    conditions: Conditions = {}
    problems = []
    for operator, keys in element.items():
        for key, given in keys.items():
            try:
                conditions = merged(conditions, _equivalent(operator, key, given))
            except ValueError as error:
                problems.append(str(error))
    return conditions, problems


def merged(first: Conditions, second: Conditions) -> Conditions:
    """Conditions that hold when both do. ValueError if one element cannot say that."""
    both = {operator: dict(keys) for operator, keys in first.items()}
    for operator, keys in second.items():
        for key, values in keys.items():
            if both.setdefault(operator, {}).setdefault(key, values) != values:
                raise ValueError(f"{operator} is applied to {key} twice")
    return both


def _equivalent(operator: str, key: str, given: object) -> Conditions:
    key = _USER_NAME_KEYS.get(key.lower(), key)
    values = [
        with_our_variables(one) if isinstance(one, str) else one
        for one in (given if isinstance(given, list) else [given])
    ]
    if key.lower() == "s3:x-amz-copy-source":
        # MinIO compares the header as it is sent, and its SDKs begin it with a slash.
        values = [one.removeprefix("/") if isinstance(one, str) else one for one in values]
    if key.lower() == "s3:versionid" and any("-" in str(one) for one in values):
        raise ValueError(f"{key} names a version by its id at MinIO")
    written = {operator: {key: values}}
    (condition,) = parse_conditions(written, variables=True)
    if problem := next(variables.of_statement({"Condition": written}), None):
        raise ValueError(problem)
    if key.lower() not in _NEVER_ABSENT:
        return written
    if_empty = condition.holds(lambda name: ("",) if name == key.lower() else ())
    if operator == "Null":
        if not if_empty:
            raise NeverHolds(f"{key} is never absent at MinIO")
        return {}
    if if_empty == condition.holds(no_context):
        return written
    if if_empty:
        return {f"{operator}IfExists": {key: values}}
    return written | {"Null": {key: ["false"]}}
