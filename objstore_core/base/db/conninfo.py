"""The parameters of every PostgreSQL connection: data path, Django, journal, rebuild, start checks.

Every connection goes to the primary, has time-outs and commits with `synchronous_commit=on`. The
options in `DATABASE_URL` are kept, and override everything except those guarantees.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from objstore_core.base.config import Database
from objstore_core.base.errors import ConfigurationError

Connection = psycopg.Connection[tuple[Any, ...]]
Session = Mapping[str, str | int]

# Never a standby, whichever host of several answers first: decisions are made on what is read.
PRIMARY = "read-write"
# A host that is gone is told from a slow one by its silence on the wire, in about ten seconds.
SILENCE = {
    "keepalives_idle": 4,
    "keepalives_interval": 2,
    "keepalives_count": 3,
    "tcp_user_timeout": 10_000,
}
# With `local` or `remote_write`, a failover could lose an acknowledged commit.
DURABLE_COMMITS: Session = {"synchronous_commit": "on"}

_OPTION = re.compile(r"-c\s*(\w+)=([^\s\\]+)(?=\s|$)")
_REAPPLY = """
    SELECT set_config(name, value, false)
      FROM unnest(%s::text[], %s::text[]) AS wanted (name, value) JOIN pg_settings USING (name)
     WHERE source <> 'client' AND context = 'user'
"""


def parameters(
    settings: Database,
    name: str,
    *,
    defaults: Session | None = None,
    required: Session = DURABLE_COMMITS,
) -> dict[str, Any]:
    """libpq keywords for a connection that the server shows as `name`.

    The URL's `options` override the session settings in `defaults`, but not those in `required`.
    """
    try:
        given = conninfo_to_dict(settings.url)
    except psycopg.ProgrammingError:
        # libpq's message quotes the URL, password included.
        raise ConfigurationError(
            "DATABASE_URL cannot be read: expected postgresql://USER:PASSWORD@HOST:PORT/DATABASE"
            " with libpq's parameters, and special characters percent-encoded"
        ) from None
    options = (_options(defaults or {}), str(given.get("options") or ""), _options(required))
    wanted_host = given.get("target_session_attrs")
    return {
        "application_name": name,
        "connect_timeout": max(2, int(settings.connect_timeout_s)),
        **SILENCE,
        **given,
        **current_hosts(settings),
        "target_session_attrs": wanted_host if wanted_host == "primary" else PRIMARY,
        "options": " ".join(filter(None, options)),
    }


def current_hosts(settings: Database) -> dict[str, Any]:
    """The keywords of the hosts file, which replace the URL's; none if it cannot be read."""
    if settings.hosts_file is None:
        return {}
    try:
        return dict(conninfo_to_dict(settings.hosts_file.read_text()))
    except OSError, ValueError, psycopg.ProgrammingError:
        return {}


def connect(
    settings: Database,
    name: str,
    *,
    defaults: Session | None = None,
    required: Session = DURABLE_COMMITS,
    autocommit: bool = False,
) -> Connection:
    """A blocking connection, for work that cannot use Django's."""
    keywords = parameters(settings, name, defaults=defaults, required=required)
    connection = psycopg.connect(make_conninfo(**keywords), autocommit=True)
    try:
        connection.execute(*reapply_options(connection.info.options))
        connection.autocommit = autocommit
    except BaseException:
        connection.close()
        raise
    return connection


def reapply_options(options: str) -> tuple[str, list[list[str]]]:
    """A statement that sets the start-up options again where a session pooler has dropped them."""
    values = dict(_OPTION.findall(options))
    return _REAPPLY, [list(values), list(values.values())]


def of_data_path(settings: Database, name: str) -> str:
    """For the connections of `objstore_core.base.db.pools`; `name` is what the server shows."""
    required: Session = {
        **DURABLE_COMMITS,
        "lock_timeout": int(settings.lock_timeout_s * 1000),
        "idle_in_transaction_session_timeout": int(settings.idle_transaction_s * 1000),
        "statement_timeout": int(settings.answer_timeout_s * 1000),
        # Plans are made once per connection, perhaps while a table is still small: they must be
        # right when it is not. Every statement of the data path is a probe of an index.
        "plan_cache_mode": "force_generic_plan",
        "jit": "off",
        "enable_seqscan": "off",
        "enable_hashjoin": "off",
        "enable_mergejoin": "off",
        "enable_memoize": "off",
    }
    return make_conninfo(**parameters(settings, name, required=required))


def _options(session: Session) -> str:
    return " ".join(f"-c {name}={value}" for name, value in session.items())
