"""Passes the request context to PostgreSQL on Django's connections.

`change.context` defaults to the session setting `objstore.context`, which is sent only when it
changes. Object commits use other connections and pass a context with each row of a batch.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from django.db.backends.base.base import BaseDatabaseWrapper
from psycopg.pq import TransactionStatus

from objstore_core.base import request_context
from objstore_core.base.db.conninfo import Connection

_SET = "SELECT set_config('objstore.context', %s, false)"


def attach(connection: BaseDatabaseWrapper, **_: Any) -> None:
    """Receives `connection_created`."""
    others = [one for one in connection.execute_wrappers if not isinstance(one, _ContextSender)]
    connection.execute_wrappers[:] = [_ContextSender(), *others]


class _ContextSender:
    """The execute wrapper of one database session."""

    def __init__(self) -> None:
        self._sent: tuple[str, ...] | None = None
        # False after sending inside a transaction, because a rollback undoes the setting.
        self._is_certain = True

    def __call__(
        self, execute: Callable[..., Any], sql: str, params: Any, many: bool, call: dict[str, Any]
    ) -> Any:
        wanted = request_context.current_fields()
        database = call["connection"]
        if (wanted != self._sent or not self._is_certain) and database.connection is not None:
            with database.wrap_database_errors:
                self._send(database.connection, wanted)
        return execute(sql, params, many, call)

    def _send(self, session: Connection, wanted: tuple[str, ...] | None) -> None:
        value = json.dumps(wanted) if wanted else ""
        status = session.info.transaction_status
        self._is_certain = False
        if status == TransactionStatus.INTRANS:
            session.execute(_SET, [value])
        elif status == TransactionStatus.IDLE:
            session.execute(_SET, [value])
            # At the start of an atomic block this commits the setting and nothing else.
            session.commit()
            self._sent, self._is_certain = wanted, True
