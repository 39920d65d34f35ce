"""What background work asks of extents costs what it finds, however they are spread."""

from __future__ import annotations

from uuid import UUID

import pytest

from objects.maintenance import rewrite
from objstore_core.django_helpers import statements

CROWDED = UUID(int=1)
SEGMENTS = 50
EXTENTS = 100_000


@pytest.fixture
def one_has_them_all(db: None) -> None:
    """Many versions share the bytes of one segment; nothing names the others."""
    statements.changed(
        "INSERT INTO segment (id, storage_policy, layout, state, drives)"
        " SELECT lpad(to_hex(n), 32, '0')::uuid, 'rep-3', 'replicated', 'sealed', '{1,2,3}'"
        " FROM generate_series(1, %s) n",
        SEGMENTS,
    )
    statements.changed(
        'INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip, length)'
        " SELECT gen_random_uuid(), 0, %s, 0, 1, 0, 1 FROM generate_series(1, %s)",
        CROWDED,
        EXTENTS,
    )
    statements.changed("ANALYZE extent, segment")


def test_what_nothing_names_is_buried_by_looking_at_its_extents_only(
    one_has_them_all: None,
) -> None:
    before = read()

    last, unnamed = rewrite.unnamed(UUID(int=0), 1000)
    buried = [rewrite.bury(segment, 0) for segment in unnamed]

    assert last == UUID(int=SEGMENTS)
    assert CROWDED not in unnamed
    assert buried == [True] * (SEGMENTS - 1)
    assert read() == before


def read() -> int:
    """Rows of `extent` that were read one after the other."""
    asked = "SELECT seq_tup_read FROM pg_stat_xact_user_tables WHERE relname = 'extent'"
    return int(statements.one(asked))
