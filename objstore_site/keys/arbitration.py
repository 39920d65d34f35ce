"""Decides between the home's version of a key file and the versions on the drives."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from objstore_core.base import key_files
from objstore_core.base.io.damaged_files import json_object
from objstore_core.base.key_files import Kind

KINDS = {"master.key": Kind.MASTER, "node.key": Kind.NODE}
DJANGO_KEY, CREDENTIALS = "django.key", "credentials.json"

# Given a file's name and text: whether the database agrees with each part that it can judge.
Evidence = Callable[[str, str], dict[str, bool]]


def no_evidence(_name: str, _text: str) -> dict[str, bool]:
    """For callers without a database."""
    return {}


def is_well_formed(name: str, text: str) -> bool:
    """Whether the text could be this file of some store."""
    if name == CREDENTIALS:
        return bool(json_object(text))
    if name == DJANGO_KEY:
        return bool(text.strip()) and "\0" not in text
    try:
        key_files.parse(KINDS[name], text)
    except ValueError:
        return False
    return True


def choose(name: str, own: str, copies: Sequence[str], evidence: Evidence) -> str:
    """The version to use, or "" if none is usable. `copies` starts with the newest."""
    copies = [one for one in dict.fromkeys(copies) if is_well_formed(name, one)]
    best = own if is_well_formed(name, own) else next(iter(copies), "")
    for copy in copies:
        if copy.strip() == best.strip():
            continue
        is_better = _is_successor(name, copy, best)
        if is_better is None:
            is_better = _fits_better(evidence(name, copy), evidence(name, best))
        if is_better is None:
            # A copy is authenticated, and was checked when it was written.
            is_better = best not in copies and not _may_be_an_edit(name, best, copy)
        if is_better:
            best = copy
    return best


def _is_successor(name: str, text: str, other: str) -> bool | None:
    """None unless a rotation leads from one to the other."""
    if name not in KINDS:
        return None
    keys, others = (key_files.parse(KINDS[name], one) for one in (text, other))
    if others.follows(keys):
        return False
    return True if keys.follows(others) else None


def _fits_better(verdicts: dict[str, bool], others: dict[str, bool]) -> bool | None:
    lead = sum(verdicts[part] - others[part] for part in verdicts.keys() & others.keys())
    return lead > 0 if lead else None


def _may_be_an_edit(name: str, text: str, before: str) -> bool:
    """Starts and operators change the credentials, but never a password without its hash."""
    if name != CREDENTIALS:
        return False
    new, old = json_object(text), json_object(before)
    passwords = {one.get("admin_password") or "" for one in (new, old)} - {""}
    has_new_hash = new.get("admin_password_hash") != old.get("admin_password_hash")
    return bool(new.keys() & old.keys()) and (len(passwords) < 2 or has_new_hash)
