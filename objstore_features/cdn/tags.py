"""Surrogate keys. They derive from the host name and the path alone, so an edge can compute them.

deploy/cdn/objstore.js repeats this, and cached responses carry the keys: do not change them.
"""

from __future__ import annotations

import hashlib
from typing import NamedTuple

ALL = "objstore"
MAX_FOLDERS = 8


class Target(NamedTuple):
    """What to purge. `scope` is a `Purge.Scope`, and `path` the key or prefix."""

    scope: str
    host: str = ""
    path: str = ""


def of_response(host: str, path: str) -> list[str]:
    """The keys of a response. `path` is decoded, and lacks the first slash."""
    folders = [_tag("p", host, folder) for folder in _folders(path)]
    return [ALL, _tag("b", host, ""), *folders, _tag("k", host, path)]


def of_target(target: Target) -> str:
    """One key that covers the target. A prefix is widened to the folder that it lies in."""
    scope, host, path = target
    if scope == "all":
        return ALL
    if scope == "key":
        return _tag("k", host, path)
    folders = _folders(path)
    return _tag("p", host, folders[-1]) if folders else _tag("b", host, "")


def _folders(path: str) -> list[str]:
    names = path.split("/", MAX_FOLDERS)[:-1]
    return ["/".join(names[:depth]) + "/" for depth in range(1, len(names) + 1)]


def _tag(letter: str, host: str, path: str) -> str:
    return letter + hashlib.sha256(f"{host}/{path}".encode()).hexdigest()[:20]
