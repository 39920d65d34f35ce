"""Columns that are encrypted under the master key. Each is declared once, at its model:

    secret = sealed(models.BinaryField(editable=False), "temp-url-key:{}")

Values are sealed through `sealed_column(Model, "secret")`, which needs that declaration. Key
rotation, the change feed and the directory of a namespace find the columns by it too.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from typing import Any, TypeVar

from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db.models import Field, Model

from objstore_core.base import crypto

AnyField = TypeVar("AnyField", bound="Field[Any, Any]")
# Returns a column's value with a function applied to each sealed secret in it.
MapSecrets = Callable[[Any, Callable[[bytes], bytes]], Any]

_DECLARATION = "objstore_sealed"


def _map_whole_value(value: Any, change: Callable[[bytes], bytes]) -> bytes:
    return change(bytes(value))


@dataclass(frozen=True)
class SealedColumn:
    """`purpose` is that of `crypto.seal`, with `{}` for the row's value of `named_by`."""

    model: type[Model]
    column: str
    purpose: str
    named_by: str = "pk"
    map_secrets: MapSecrets = _map_whole_value

    def seal(self, secret: bytes, name: object = "") -> bytes:
        """The encrypted secret, for the row whose `named_by` is `name`."""
        return crypto.seal(secret, self.purpose.format(name))

    def open(self, value: bytes | memoryview, name: object = "") -> bytes:
        """The secret. `BadFormat` if it is another row's, or under an unknown master key."""
        return crypto.open_sealed(bytes(value), self.purpose.format(name))


def sealed(
    field: AnyField,
    purpose: str,
    *,
    named_by: str = "id",
    map_secrets: MapSecrets = _map_whole_value,
) -> AnyField:
    """Declare a model's field as sealed. Migrations do not see the declaration.

    `purpose` is part of the stored format, and must never change. A field that holds more than one
    secret needs `map_secrets`.
    """
    setattr(field, _DECLARATION, (purpose, named_by, map_secrets))
    return field


@cache
def sealed_column(model: type[Model], column: str) -> SealedColumn:
    """The declaration of a column; `ImproperlyConfigured` if it has none."""
    declaration = getattr(model._meta.get_field(column), _DECLARATION, None)
    if declaration is None:
        raise ImproperlyConfigured(
            f"Declare {model.__name__}.{column} with sealed(), so that key rotation finds it."
        )
    return SealedColumn(model, column, *declaration)


def all_columns() -> tuple[SealedColumn, ...]:
    """The sealed columns of all installed models."""
    return tuple(
        sealed_column(model, field.name)
        for model in apps.get_models()
        if not model._meta.proxy
        for field in model._meta.local_fields
        if hasattr(field, _DECLARATION)
    )


@cache
def columns_of_table(table: str) -> tuple[SealedColumn, ...]:
    """The sealed columns of the database table with this name."""
    return tuple(one for one in all_columns() if one.model._meta.db_table == table)
