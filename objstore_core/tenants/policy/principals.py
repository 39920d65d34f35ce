"""Reading and rewriting the `Principal` elements of a valid policy's text."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from typing import Any

# Gives the new form of a name. The flag tells whether the statement denies those whom it names.
Rewrite = Callable[[str, bool], str]


def names_in(text: str) -> set[str]:
    """The accounts, users, roles and sessions that a policy names, as it spells them."""
    return {
        name
        for element, kind, _ in _elements(json.loads(text))
        if kind in ("AWS", "CanonicalUser")
        for name in _listed(element[kind])
    }


def rewritten(text: str, rewrite: Rewrite) -> str:
    """The text with each name replaced. It keeps its formatting only if no name changes."""
    document = json.loads(text)
    for element, kind, is_denied in _elements(document):
        names = [rewrite(name, is_denied) for name in _listed(element[kind])]
        element[kind] = names if isinstance(element[kind], list) else names[0]
    if document == json.loads(text):
        return text
    return json.dumps(document, ensure_ascii=False, separators=(",", ":"))


def _elements(document: dict[str, Any]) -> Iterator[tuple[dict[str, Any], str, bool]]:
    for statement in _listed(document["Statement"]):
        element = statement.get("Principal", statement.get("NotPrincipal"))
        is_denied = statement["Effect"] == "Deny" and "Principal" in statement
        for kind in element if isinstance(element, dict) else ():
            yield element, kind, is_denied


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]
