"""Hands one process's latest requests to those who watch them
(`objstore_features.activity.watches`).

Requests stay in memory for a second. Nothing is written unless somebody is watching.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from time import monotonic
from typing import Any, NamedTuple
from uuid import UUID

import orjson

from buckets.values import BucketView
from objstore_core.base import clock

log = logging.getLogger("activity.live")

PUBLISH_EVERY_S = 1.0
BUFFERED_REQUESTS = 5000
SHOWN_REQUESTS = 100
MAX_WATCHES = 20
_MAX_TEXT_LENGTH = 300

_WATCHES = """
    SELECT id, tenant_id::text, term FROM request_watch
     WHERE expires_at > now() ORDER BY id LIMIT %s::text::integer
"""

# Runs a statement that has one parameter, and returns its rows.
Execute = Callable[[str, str], Awaitable[Sequence[Any]]]


class Request(NamedTuple):
    """The order of the fields. APIs append plain tuples, which are cheaper to make."""

    started: float  # on the monotonic clock
    tenant_id: UUID | None
    bucket: BucketView | None
    credential: str | None
    user: str | None
    operation: str
    bucket_or_path: str | None
    key: str | None
    status: int
    duration_s: float
    size_bytes: int
    address: str
    request_id: str

    @property
    def path(self) -> str:
        start = (self.bucket_or_path or "").removeprefix("/")
        return f"/{start}/{self.key}" if self.key else f"/{start}"

    @property
    def owner(self) -> UUID | None:
        """Without a caller, a request concerns the owner of its bucket."""
        return self.tenant_id or (self.bucket.tenant_id if self.bucket else None)

    def searched_text(self) -> str:
        caller = f"{self.credential or 'anonymous'} {self.user or ''} {self.address}"
        return f"{caller} {self.operation} {self.status} {self.path}".lower()

    def to_dict(self) -> dict[str, object]:
        names = (
            "credential",
            "user",
            "operation",
            "path",
            "status",
            "duration_s",
            "size_bytes",
            "address",
            "request_id",
        )
        shown = {name: storable(getattr(self, name)) for name in names}
        return shown | {"at": clock.timestamp() - (monotonic() - self.started)}


class LiveRequests:
    """To be used from one event loop."""

    def __init__(self) -> None:
        self.recent: deque[tuple[Any, ...]] = deque(maxlen=BUFFERED_REQUESTS)

    async def run(self, execute: Execute) -> None:
        """Publish periodically until cancelled."""
        while True:
            await asyncio.sleep(PUBLISH_EVERY_S)
            try:
                await self.publish(execute)
            except Exception as error:
                # The history's flush warns about the same database.
                log.debug("Live requests were not published: %s", error)

    async def publish(self, execute: Execute) -> None:
        """Append the buffered requests to each watch that they match."""
        if not self.recent:
            return
        recent, self.recent = self.recent, deque(maxlen=BUFFERED_REQUESTS)
        if not (watches := await execute(_WATCHES, str(MAX_WATCHES))):
            return
        requests = [(one, one.owner, one.searched_text()) for one in map(Request._make, recent)]
        for watch_id, tenant, term in watches:
            tenant_id = tenant and UUID(tenant)
            found = [row for row in requests if tenant_id is None or row[1] == tenant_id]
            for word in term.lower().split():
                found = [row for row in found if word in row[2]]
            if found:
                shown = [row[0].to_dict() for row in found[-SHOWN_REQUESTS:]]
                batch = {
                    "id": watch_id,
                    "seen": len(found),
                    "requests": shown,
                    "keep": SHOWN_REQUESTS,
                }
                await execute(
                    "SELECT append_to_watch(%s::text::jsonb)", orjson.dumps(batch).decode()
                )


def storable(value: object) -> object:
    """Shorten a text, and replace what PostgreSQL would refuse. Other values stay."""
    if not isinstance(value, str):
        return value
    return value[:_MAX_TEXT_LENGTH].replace("\0", "?").encode(errors="replace").decode()
