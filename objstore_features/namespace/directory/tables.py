"""The tables that the directory owns: reading their rows for another cell, and applying them.

Secrets travel decrypted, inside TLS, and each cell seals them under its own master key.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import orjson
from django.contrib.auth.models import User
from django.db import IntegrityError, connection, transaction
from django.db.models import ProtectedError

from buckets.models import TempUrlKey
from objstore_core.base import crypto
from objstore_core.base.errors import BadFormat
from objstore_core.django_helpers import statements
from objstore_core.django_helpers.sealed_columns import columns_of_table
from objstore_core.tenants.models import Tenant
from objstore_features.namespace.directory import arns
from objstore_features.namespace.models import SyncState
from storage_nodes.journal import registry, schema

log = logging.getLogger("objstore_namespace.directory.tables")

Row = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Table:
    name: str
    key: str = "id"
    # The purpose that its column `secret` is sealed for, with the row's columns in braces.
    # It is taken from the model.
    sealed_for: str | None = None
    where: str = "true"

    def __post_init__(self) -> None:
        for sealed in columns_of_table(self.name):
            assert sealed.column == "secret", f"{self.name}.{sealed.column} cannot be copied"
            object.__setattr__(self, "sealed_for", sealed.purpose.format(f"{{{sealed.named_by}}}"))


NAMES = Table("namespace_bucket", "name")
# A table comes after those that it refers to.
IDENTITIES = (
    Table("namespace_cell", "name"),
    Table("namespace_failover"),
    Table("auth_user"),
    Table("auth_group"),
    Table("auth_user_groups"),
    Table("auth_user_user_permissions"),
    Table("auth_group_permissions"),
    Table("tenant"),
    Table("account_user"),
    Table("access_key"),
    Table("api_token"),
    Table("ssh_key"),
    Table("console_account"),
    Table("iam_group"),
    Table("iam_membership"),
    Table("iam_role"),
    Table("iam_policy"),
    Table("iam_oidc_provider"),
    Table("iam_service_account", "key_id"),
    Table("identity_source"),
    Table("identity_mapping"),
    Table("identity_account"),
    Table("iam_session"),
    Table("second_factor"),
    Table("account_metadata", "tenant_id"),
    Table("temp_url_key", where="bucket_id IS NULL"),
)
ALL = (*IDENTITIES, NAMES)

# Columns whose values mean nothing in another cell.
_OWN = "'{revision, drive_group, last_login, permission_id}'::text[]"
_TRIGGER = """
CREATE CONSTRAINT TRIGGER namespace AFTER INSERT OR UPDATE OR DELETE ON {name}
    DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION namespace_record('{key}')
"""
_GUARDED = "SELECT tgrelid::regclass::text FROM pg_trigger WHERE tgname = 'namespace'"
_HAS_KEY = "{key} IN (SELECT {key} FROM jsonb_populate_recordset(NULL::{name}, %s::jsonb))"


@transaction.atomic
def install() -> None:
    """Create the triggers, which a store gets only when it joins, and again after a rebuild."""
    SyncState.objects.get_or_create()
    statements.one("SELECT mirror_install()")
    guarded = {name for (name,) in statements.rows(_GUARDED)}
    if missing := [table for table in ALL if table.name not in guarded]:
        lock_state()
        guarded = {name for (name,) in statements.rows(_GUARDED)}
        for table in missing:
            if table.name not in guarded:
                statements.changed(_TRIGGER.format(name=table.name, key=table.key))


def lock_state() -> SyncState:
    """Keeps changes of the directory's tables from committing, until this transaction ends."""
    return SyncState.objects.select_for_update().get()


def allow_changing_the_copy() -> None:
    """For the rest of this transaction. Its changes are not logged."""
    statements.one("SELECT set_config('objstore.namespace_copy', 'on', true)")


def read(table: Table, keys: Iterable[object] | None = None) -> list[Row]:
    """All rows, or those with these keys."""
    if keys is None:
        return select(table, "true")
    return select(table, _HAS_KEY.format(name=table.name, key=table.key), _keyed(table, keys))


def select(table: Table, condition: str, *parameters: object, suffix: str = "") -> list[Row]:
    encoded = "journal_encode_permission(to_jsonb(t))" if _has_codec(table) else "to_jsonb(t)"
    query = f"SELECT ({encoded} - {_OWN})::text FROM {table.name} t"
    found = statements.rows(f"{query} WHERE {table.where} AND {condition} {suffix}", *parameters)
    rows = [orjson.loads(text) for (text,) in found]
    return [row for row in rows if table.sealed_for is None or _open_secret(table, row)]


def apply(rows: Mapping[str, Sequence[Row]], gone: Mapping[str, Sequence[object]]) -> None:
    """In a transaction. Writing a row raises its revision, even if it has not changed."""
    allow_changing_the_copy()
    change(rows, gone)


def change(rows: Mapping[str, Sequence[Row]], gone: Mapping[str, Sequence[object]]) -> None:
    """`apply` for the directory, which logs these changes like any other."""
    with arns.following(rows, gone):
        for table in reversed(ALL):
            if keys := gone.get(table.name):
                _delete(table, keys)
        for table in ALL:
            if changed := rows.get(table.name):
                _write(table, changed)


def difference(table: Table, present: list[Row], wanted: list[Row]) -> tuple[list[Row], list[Any]]:
    """The rows to write and the keys to delete, to turn `present` into `wanted`."""
    by_key = {row[table.key]: row for row in present}
    changed = [row for row in wanted if by_key.pop(row[table.key], None) != row]
    return changed, list(by_key)


def advance_sequences() -> None:
    """At a new directory. The margin covers ids that the former one issued but never sent."""
    for table in ALL:
        for column in schema.columns(connection.connection, table.name):
            if column.sequence:
                statements.one(
                    f"SELECT setval(%s, coalesce(max({column.name}), 0) + 1000) FROM {table.name}",
                    column.sequence,
                )


def _has_codec(table: Table) -> bool:
    return table.name in registry.BY_NAME and registry.BY_NAME[table.name].codec is not None


def _keyed(table: Table, keys: Iterable[object]) -> str:
    return orjson.dumps([{table.key: key} for key in keys]).decode()


def _open_secret(table: Table, row: Row) -> bool:
    """A credential that cannot be decrypted works nowhere, and must not hold up the others."""
    assert table.sealed_for is not None
    try:
        sealed = bytes.fromhex(row["secret"].removeprefix("\\x"))
        row["secret"] = crypto.open_sealed(sealed, table.sealed_for.format(**row)).hex()
    except BadFormat:
        log.error("A secret cannot be decrypted", extra={"table": table.name, "row": row["id"]})
        return False
    return True


def _sealed(table: Table, row: Row) -> Row:
    if table.sealed_for is None:
        return row
    sealed = crypto.seal(bytes.fromhex(row["secret"]), table.sealed_for.format(**row))
    return row | {"secret": "\\x" + sealed.hex()}


def _write(table: Table, rows: Sequence[Row]) -> None:
    """Columns that only one of the two releases has are left out."""
    sent = {*rows[0], "permission_id"}
    names = [c.name for c in schema.columns(connection.connection, table.name) if c.name in sent]
    columns = ", ".join(f'"{name}"' for name in names)
    decoded = "journal_decode_permission(sent)" if _has_codec(table) else "sent"
    statement = f"""
        INSERT INTO {table.name} ({columns})
        SELECT {columns} FROM jsonb_array_elements(%s::jsonb) sent,
             jsonb_populate_record(NULL::{table.name}, {decoded})
        WHERE {"permission_id IS NOT NULL" if _has_codec(table) else "true"}
        ON CONFLICT ({table.key}) DO UPDATE
        SET {", ".join(f'"{name}" = excluded."{name}"' for name in names)}
    """
    encoded = orjson.dumps([_sealed(table, row) for row in rows]).decode()
    try:
        with transaction.atomic():
            statements.changed(statement, encoded)
    except IntegrityError:
        # Rows have exchanged unique names. Foreign keys are checked only at the commit.
        _delete_rows(table, [row[table.key] for row in rows])
        statements.changed(statement, encoded)


def _delete(table: Table, keys: Sequence[Any]) -> None:
    if table.name == "auth_user":
        User.objects.filter(pk__in=keys).delete()  # with their entries in the admin's log
    elif table.name == "tenant":
        for tenant in Tenant.objects.filter(pk__in=keys):
            _delete_tenant(tenant)
    else:
        if table.name == "access_key":  # the directory knows only those of its own buckets
            TempUrlKey.objects.filter(access_key_id__in=keys).delete()
        _delete_rows(table, keys)


def _delete_rows(table: Table, keys: Iterable[object]) -> None:
    has_key = _HAS_KEY.format(name=table.name, key=table.key)
    statement = f"DELETE FROM {table.name} WHERE {table.where} AND {has_key}"
    statements.changed(statement, _keyed(table, keys))


def _delete_tenant(tenant: Tenant) -> None:
    """One that still owns something in this cell stays, suspended and under another name."""
    try:
        tenant.delete()
    except ProtectedError:
        Tenant.objects.filter(pk=tenant.pk).update(
            name=f"deleted-{tenant.account_id}", email=None, suspended=True
        )
