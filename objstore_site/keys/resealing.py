"""Encrypts the secrets in the database again, under the current master key."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from functools import partial
from typing import Any

from objstore_core.base import crypto, failpoints
from objstore_core.base.errors import BadFormat
from objstore_core.django_helpers.sealed_columns import SealedColumn, all_columns

_PAGE = 500
RESEALED_ONE = failpoints.declare(
    "keys.resealed_one", point="keys", doc="One secret is under the new master key."
)
COLUMNS = all_columns()


def count() -> Counter[str]:
    """How many secrets are `current`, `outdated` or `unreadable`."""
    counts: Counter[str] = Counter()

    def tally(sealed: bytes, purpose: str) -> bytes:
        counts[_state(sealed, purpose)] += 1
        return sealed

    for column in COLUMNS:
        for _, purpose, value in _rows(column):
            column.map_secrets(value, partial(tally, purpose=purpose))
    return counts


def reseal() -> None:
    """Leave no readable secret under an earlier key. Rows are changed one at a time."""
    for column in COLUMNS:
        for pk, purpose, value in _rows(column):
            row, stored = column.model._default_manager.filter(pk=pk), value
            change = partial(_resealed, purpose=purpose)
            while stored and (new := column.map_secrets(stored, change)) != stored:
                # Compare and set: a user may be changing the same secret.
                if row.filter(**{column.column: stored}).update(**{column.column: new}):
                    RESEALED_ONE.hit()
                    break
                stored = row.values_list(column.column, flat=True).first()


def _state(sealed: bytes, purpose: str) -> str:
    if crypto.is_current(sealed, purpose):
        return "current"
    try:
        crypto.open_sealed(sealed, purpose)
    except BadFormat:
        return "unreadable"
    return "outdated"


def _resealed(sealed: bytes, purpose: str) -> bytes:
    if _state(sealed, purpose) != "outdated":
        return sealed
    return crypto.seal(crypto.open_sealed(sealed, purpose), purpose)


def _rows(column: SealedColumn) -> Iterator[tuple[Any, str, Any]]:
    rows = column.model._default_manager.order_by("pk")
    remaining = rows
    while page := list(remaining.values_list("pk", column.named_by, column.column)[:_PAGE]):
        for pk, name, value in page:
            if value:
                yield pk, column.purpose.format(name), value
        remaining = rows.filter(pk__gt=page[-1][0])
