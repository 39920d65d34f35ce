"""Makes the ORM test each row that an index leads to, as `same` does in rechecks.sql."""

from __future__ import annotations

from functools import cache
from typing import Any

from django.apps import apps

from storage_nodes.journal.access_tables import SLOTTED


def register() -> None:
    """Replace `exact` and `in` on the fields of the guarded tables that can identify a row."""
    for model in apps.get_models(include_auto_created=True):
        if model._meta.db_table not in (*SLOTTED, "version", "extent"):
            continue
        for field in model._meta.local_concrete_fields:
            if field.unique or field.is_relation or field.get_internal_type() == "TextField":
                lookups = type(field).get_class_lookups()
                for name in ("exact", "in"):
                    field.register_lookup(_rechecking(lookups[name]))


@cache
def _rechecking(base: Any) -> Any:
    def as_postgresql(lookup: Any, compiler: Any, connection: Any) -> tuple[str, Any]:
        condition, parameters = lookup.as_sql(compiler, connection)
        if not lookup.rhs_is_direct_value():
            return condition, parameters
        return f"({condition} AND coalesce({condition}, true))", (*parameters, *parameters)

    return type(base.__name__, (base,), {"as_postgresql": as_postgresql})
