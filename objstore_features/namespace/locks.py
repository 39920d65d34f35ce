"""Advisory locks by name, which all processes of a cell share through its database."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from django.db import Error

from objstore_core.django_helpers import statements

_ID = "hashtextextended('namespace ' || %s, 0)"


def hold(name: str) -> None:
    """Until the transaction ends."""
    statements.one(f"SELECT pg_advisory_xact_lock({_ID})", name)


@contextmanager
def held(name: str, *, wait: bool = True) -> Iterator[bool]:
    """For work that calls other cells, and so must not keep a transaction open."""
    function = "pg_advisory_lock" if wait else "pg_try_advisory_lock"
    is_held = statements.one(f"SELECT {function}({_ID})", name) is not False
    try:
        yield is_held
    finally:
        if is_held:
            with suppress(Error):  # a lost connection has released it
                statements.one(f"SELECT pg_advisory_unlock({_ID})", name)
