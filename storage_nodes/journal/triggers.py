"""Installs the triggers that the registry asks for. Every `manage.py migrate` calls it.

The journal's triggers compare whole rows, so they cover new columns and never block a migration.
"""

from __future__ import annotations

from psycopg import sql

from objstore_core.base.db.conninfo import Connection
from storage_nodes.journal import schema
from storage_nodes.journal.access_tables import SLOTTED
from storage_nodes.journal.registry import TABLES, Table

_JOURNAL = """
CREATE OR REPLACE TRIGGER journal AFTER INSERT OR DELETE ON {table}
    FOR EACH ROW EXECUTE FUNCTION journal_change({kind}, {codec});
CREATE OR REPLACE TRIGGER journal_update AFTER UPDATE ON {table}
    FOR EACH ROW WHEN ({changed}) EXECUTE FUNCTION journal_change({kind}, {codec});
"""
# An update that changes nothing raises the revision too: that is how a row is touched.
_REVISION = """
CREATE OR REPLACE TRIGGER revision BEFORE INSERT ON {table}
    FOR EACH ROW EXECUTE FUNCTION raise_revision();
CREATE OR REPLACE TRIGGER revision_update BEFORE UPDATE ON {table}
    FOR EACH ROW WHEN ({changed} OR to_jsonb(OLD) = to_jsonb(NEW))
    EXECUTE FUNCTION raise_revision();
"""
# The tables of sql/digests.sql. The two large ones get a digest only when these columns change.
DIGESTED = {
    **dict.fromkeys((
        "auth_user", "tenant", "account_user", "access_key", "api_token", "ssh_key",
        "console_account", "iam_group", "iam_role", "iam_policy", "iam_oidc_provider",
        "iam_service_account", "identity_source", "identity_account", "second_factor", "kms_key",
        "bucket", "bucket_document", "iam_membership", "identity_mapping", "temp_url_key",
        "auth_user_groups", "auth_user_user_permissions", "auth_group_permissions",
    ), ""),
    "segment": "epoch, drives, lost_ranges, filled_at",
    "version": "lock_mode, lock_until, lock_hold, tags, acl, headers",
}  # fmt: skip
# Triggers fire in the order of their names, and `verify_digest` must see the new revision.
_DIGEST = "CREATE TRIGGER {} ON {} FOR EACH ROW EXECUTE FUNCTION keep_digest()"
_WITH_DIGESTS = "SELECT tgrelid::regclass::text FROM pg_trigger WHERE tgname = 'verify_digest'"
_CHANGED = "to_jsonb(OLD) - {0}::text[] <> to_jsonb(NEW) - {0}::text[]"
_INSTALLED = """
SELECT obj_description(oid, 'pg_trigger') FROM pg_trigger
WHERE tgrelid = %s::regclass AND tgname = 'journal'
"""
_EXISTING_ROWS = """
INSERT INTO change (kind, seq, body)
SELECT {kind}, nextval('revision_seq'),
       jsonb_build_object('table', {name}, 'operation', 'insert', 'row', {row})
FROM {table} t
"""


def install(connection: Connection) -> None:
    """Call it in a transaction. Tables whose triggers are current are not locked."""
    for table in TABLES:
        if table.kind is not None:
            _install(connection, table)
    _install_digests(connection)
    connection.execute("SELECT guard_slots(name) FROM unnest(%s::text[]) name", [list(SLOTTED)])


def _install_digests(connection: Connection) -> None:
    installed = {name for (name,) in connection.execute(_WITH_DIGESTS)}
    for name, columns in DIGESTED.items():
        if name in installed:
            continue
        if columns:
            connection.execute(_DIGEST.format(f"verify_digest BEFORE UPDATE OF {columns}", name))
        else:
            connection.execute(_DIGEST.format("verify_digest BEFORE UPDATE OR DELETE", name))
            connection.execute(_DIGEST.format("digest AFTER INSERT", name))
    if not installed:
        connection.execute("SELECT digest_restrictions()")


def _install(connection: Connection, table: Table) -> None:
    names = [column.name for column in schema.columns(connection, table.name)]
    parts = {
        "table": sql.Identifier(table.name),
        "name": table.name,
        "kind": table.kind,
        "codec": table.codec or "",
        "changed": sql.SQL(_CHANGED).format(list(table.ignore)),
        "row": schema.encoded_row(table),
    }
    template = _JOURNAL + _REVISION if "revision" in names else _JOURNAL
    definition = sql.SQL(template).format(**parts).as_string(connection)
    installed = connection.execute(_INSTALLED, [table.name]).fetchone()
    if installed == (definition,):
        return
    connection.execute(definition)
    connection.execute(
        sql.SQL("COMMENT ON TRIGGER journal ON {} IS {}").format(parts["table"], definition)
    )
    if installed is None:
        connection.execute(sql.SQL(_EXISTING_ROWS).format(**parts))
