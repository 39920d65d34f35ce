"""The functions of PostgreSQL's `amcheck`, `pageinspect` and `pg_visibility` modules.

A superuser declares them for its session only. Installed extensions would become part of every
dump, which only a superuser could then restore. A standby can declare nothing, so its primary
declares them in a schema named `pg_*`, which dumps and `pg_upgrade` leave out.
"""

from __future__ import annotations

from dataclasses import dataclass

import psycopg

from objstore_core.base.db.conninfo import Connection

_DECLARE = """
CREATE OR REPLACE FUNCTION {prefix}bt_index_check(regclass, boolean) RETURNS void
    LANGUAGE c STRICT AS '$libdir/amcheck', 'bt_index_check';
CREATE OR REPLACE FUNCTION {prefix}get_raw_page(text, bigint) RETURNS bytea
    LANGUAGE c STRICT AS '$libdir/pageinspect', 'get_raw_page_1_9';
CREATE OR REPLACE FUNCTION {prefix}get_raw_page(text, text, bigint) RETURNS bytea
    LANGUAGE c STRICT AS '$libdir/pageinspect', 'get_raw_page_fork_1_9';
CREATE OR REPLACE FUNCTION {prefix}bt_page_items(bytea) RETURNS TABLE (
    itemoffset smallint, ctid tid, itemlen smallint, nulls boolean, vars boolean, data text,
    dead boolean, htid tid, tids tid[])
    LANGUAGE c STRICT AS '$libdir/pageinspect', 'bt_page_items_bytea';
CREATE OR REPLACE FUNCTION {prefix}pg_check_visible(regclass) RETURNS SETOF tid
    LANGUAGE c STRICT AS '$libdir/pg_visibility', 'pg_check_visible'
"""
_CREATE_SCHEMA = "SET LOCAL allow_system_table_mods = on; CREATE SCHEMA IF NOT EXISTS pg_objstore"
_OF_SESSION, _SHARED = "pg_temp.", "pg_objstore."
# A later major version might change the signatures.
_MAJOR_VERSIONS = range(14, 19)
_GRANTED = """
SELECT pronamespace::regnamespace || '.bt_index_check' FROM pg_proc
 WHERE proname = 'bt_index_check' AND pronargs = 2 AND has_function_privilege(oid, 'EXECUTE')
   AND NOT pg_is_other_temp_schema(pronamespace)
"""


@dataclass(frozen=True)
class Tools:
    """`index_check` is the name of amcheck's function, or empty if this role has none.

    `prefix` begins the names of the functions that read pages.
    """

    index_check: str = ""
    reads_pages: bool = False
    prefix: str = _OF_SESSION


def share(primary: Connection) -> Tools:
    """Make the functions available on the standbys. Needs a superuser and autocommit."""
    if not load(primary).reads_pages:
        return Tools()
    with primary.transaction():
        primary.execute("SELECT pg_advisory_xact_lock(hashtext('metadata_check_functions'))")
        [(declared,)] = primary.execute("SELECT to_regproc(%s)", [f"{_SHARED}bt_index_check"])
        if not declared:
            primary.execute(f"{_CREATE_SCHEMA}; {_DECLARE}".format(prefix=_SHARED))
    return Tools(f"{_SHARED}bt_index_check", reads_pages=True, prefix=_SHARED)


def load(connection: Connection) -> Tools:
    """Make available what this server has and this role may use. Needs autocommit."""
    is_superuser = connection.info.parameter_status("is_superuser") == "on"
    if is_superuser and connection.info.server_version // 10_000 in _MAJOR_VERSIONS:
        try:
            connection.execute(_DECLARE.format(prefix=_OF_SESSION))
            return Tools(f"{_OF_SESSION}bt_index_check", reads_pages=True)
        except psycopg.errors.UndefinedFile, psycopg.errors.DiskFull:
            pass  # the modules are in a separate package on some systems
    granted = connection.execute(_GRANTED).fetchone()
    return Tools(granted[0] if granted else "")
