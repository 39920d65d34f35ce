"""Drives in memory for background work, over a database of the test's own."""

from __future__ import annotations

import importlib
from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from objstore_core.base import config as configuration

if TYPE_CHECKING:
    from tests.support.drives import MemoryStorage


@pytest.fixture
def drives(database: str) -> Iterator[MemoryStorage]:
    """Drives whose segments are coded when they are not tiny, and whose garbage goes at once."""
    # A conftest may be loaded before Django is set up, and models need that.
    support = importlib.import_module("tests.support.drives")
    with (
        support.installed() as made,
        configuration.override(
            jobs={"grace_s": 0.0, "trash_s": 0.0}, packing={"seal_min_bytes": 64 << 10}
        ),
    ):
        yield made


@pytest.fixture
def journaled(database: str) -> None:
    """As if the journal had every change there will be."""
    importlib.import_module("objstore_core.django_helpers.statements").changed(
        "INSERT INTO journal_state (lineage, origin, number, snapshot, xid)"
        " VALUES (gen_random_uuid(), journal_origin(), 1, 1, '9223372036854775807')"
    )


@pytest.fixture
def at_once() -> Iterator[None]:
    """Segments are compacted as soon as little is left in them."""
    with configuration.override(jobs={"compact_after_s": 0.0}):
        yield
