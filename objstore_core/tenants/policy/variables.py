"""Finds the variables and log-in keys of a policy that no request can give a value."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from objstore_core.tenants.policy import login_keys
from objstore_core.tenants.policy.patterns import ESCAPES, VARIABLE
from objstore_core.tenants.policy.vocabulary import CLAIMS, normalize_key

_VERSION = "2012-10-17"
_LOOKS_LIKE_VARIABLE = re.compile(r"\$\{\s*[\w./-]+:[^}]*\}?")
_LISTS = re.compile(r".*:(groups|amr)|\w+:\w*tagkeys")
# Keys of AWS for organizations, networks and features that do not exist here.
_NEVER_SET = re.compile(
    r"aws:(\w*(orgid|orgpaths|vpc)|calledvia|ec2|chatbot|assumedroot)"
    r"|s3:\w*(accesspoint|accessgrant|job)"
)


def problems(document: Mapping[str, Any]) -> Iterator[str]:
    """What cannot be evaluated in a document that is otherwise valid."""
    are_expanded = document.get("Version") == _VERSION
    for number, statement in enumerate(_listed(document.get("Statement", [])), start=1):
        for problem in of_statement(statement, are_expanded=are_expanded):
            yield f"statement {number}: {problem}"


def of_statement(statement: Mapping[str, Any], *, are_expanded: bool = True) -> Iterator[str]:
    """`problems` for one statement, or for some of its elements."""
    for name in ("Resource", "NotResource", "Condition"):
        for text in _texts(statement.get(name)):
            if are_expanded:
                yield from _of_text(text)
            elif found := _LOOKS_LIKE_VARIABLE.search(text):
                yield f'the variable {found[0]} needs "Version": "{_VERSION}"'
    keys = _condition_keys(statement.get("Condition"))
    for text in _texts([keys, statement.get("Principal"), statement.get("NotPrincipal")]):
        if found := _LOOKS_LIKE_VARIABLE.search(text):
            yield f"the variable {found[0]} works only in a resource or a condition's value"
    for key in keys:
        if _is_unknown_login_key(key.strip().lower()):
            yield f"unknown condition key {key!r}"


def widened(text: str, *, are_expanded: bool) -> str:
    """The pattern with a wildcard for each variable that cannot be evaluated."""

    def widen(found: re.Match[str]) -> str:
        problem = any(of_statement({"Resource": found[0]}, are_expanded=are_expanded))
        return "*" if problem else found[0]

    return re.sub(r"\$\{[^}]*\}?", widen, text)


def _of_text(text: str) -> Iterator[str]:
    for variable in VARIABLE.finditer(text):
        name, default = variable.groups()
        if name not in ESCAPES and (reason := _obstacle(name, has_default=default is not None)):
            yield f"the variable {variable[0]} {reason}"
    if found := _LOOKS_LIKE_VARIABLE.search(VARIABLE.sub("x", text)):
        yield f"the variable {found[0]} must have the form ${{KEY}} or ${{KEY, 'default'}}"


def _obstacle(name: str, *, has_default: bool) -> str | None:
    try:
        key = normalize_key(name)
    except ValueError:
        return "is unknown"
    if _LISTS.fullmatch(key):
        return "is a list, which only a condition's key can be"
    if key.startswith(("aws:", "s3:", "iam:", "sts:")):
        return "never has a value here" if _NEVER_SET.match(key) and not has_default else None
    is_claim = key.rpartition(":")[2] in CLAIMS and not _is_unknown_login_key(key)
    return None if is_claim or key in (*login_keys.KEYS, login_keys.FOLDER_NAME) else "is unknown"


def _is_unknown_login_key(key: str) -> bool:
    return key.startswith(("jwt:", "ldap:")) and key not in login_keys.KEYS


def _condition_keys(element: object) -> list[str]:
    by_operator = element.values() if isinstance(element, Mapping) else ()
    return [key for keys in by_operator if isinstance(keys, Mapping) for key in keys]


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping | list):
        for item in value.values() if isinstance(value, Mapping) else value:
            yield from _texts(item)


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]
