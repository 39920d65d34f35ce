"""Commits the audit records of concurrent reads and denials together."""

from __future__ import annotations

from typing import NamedTuple
from uuid import UUID

import orjson
import psycopg

from objstore_core.base.db.coalesce import Coalescer
from objstore_core.base.db.pools import COMMIT, Lanes
from objstore_core.base.errors import AuditUnavailable, StoreError
from objstore_core.base.observability import metrics

_APPEND = b"""
SELECT audit_append(audit_trail_id((one ->> 0)::uuid, (one ->> 1)::jsonb),
                    ARRAY(SELECT jsonb_array_elements_text(one -> 3)), (one ->> 2)::float8)
  FROM jsonb_array_elements($1::jsonb) one
"""


class Backlog(NamedTuple):
    """`document` is the bucket's setting, and `share` the part of the limit that may be used."""

    bucket_id: UUID
    document: str
    share: float


class AuditRecords:
    """One for each process."""

    def __init__(self, lanes: Lanes) -> None:
        self._lanes = lanes
        self._batches: Coalescer[tuple[Backlog, str], bool] = Coalescer(
            self._send, max_batch=256, lanes=1
        )

    async def add(self, backlog: Backlog, body: str) -> None:
        """Returns once the record is durable, or raises `AuditUnavailable`."""
        cause = None
        try:
            if await self._batches.ask((backlog, body), backlog):
                return
        except (StoreError, psycopg.Error) as error:
            cause = error
        metrics.audit_refused.add()
        raise AuditUnavailable() from cause

    async def _send(self, records: list[tuple[Backlog, str]]) -> list[bool]:
        bodies: dict[Backlog, list[str]] = {}
        for backlog, body in records:
            bodies.setdefault(backlog, []).append(body)
        backlogs = sorted(bodies)
        request = orjson.dumps([[*one, bodies[one]] for one in backlogs])
        rows = await self._lanes.call(COMMIT, _APPEND, [request])
        accepted = dict(zip(backlogs, rows, strict=True))
        return [accepted[backlog][0] for backlog, _ in records]
