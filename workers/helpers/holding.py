"""Puts a job off while the drives have, or may have, data that the database lacks."""

from __future__ import annotations

from objstore_core.jobs.step import NotYet
from storage_nodes.cluster import copy_holds, holds

HELD_S = 60.0
COMPARING_S = 1.0


def wait_if_commits_may_be_missing() -> None:
    """Raises `NotYet` while a merge could still bring in newer settings."""
    hold = holds.current()
    if hold.ahead or hold.unverified or hold.awaited_members:
        raise NotYet(f"{hold.problem} {hold.fix}", after_s=HELD_S)


def wait_if_held() -> None:
    """Raises `NotYet` unless files may be collected.

    An old database also has old rules, and a merge cannot tell their deletes from those of clients.
    """
    if holds.may_collect():
        return
    if hold := holds.current():
        raise NotYet(f"{hold.problem} {hold.fix}", after_s=HELD_S)
    if copy_holds.current():
        raise NotYet("waiting for a file copy", after_s=COMPARING_S)
    raise NotYet("comparing the database with the drives", after_s=COMPARING_S)
