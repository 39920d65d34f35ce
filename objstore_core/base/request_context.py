"""Who is making the current changes, as the change feed and the audit log record it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass


@dataclass(slots=True)
class RequestContext:
    """One request, command or job."""

    operation: str
    # An access key id, `token:ID`, `console:NAME`, `anonymous` or `system`.
    principal: str = "system"
    request_id: str = ""
    source_address: str = ""
    # Where the change entered: `s3`, `swift`, `sftp`, `rest`, `graphql`, `console`, `command`
    # or `job`.
    origin: str = ""


current: ContextVar[RequestContext | None] = ContextVar("request_context", default=None)


@contextmanager
def acting_as(context: RequestContext) -> Iterator[RequestContext]:
    """Attribute the changes made inside the block."""
    token = current.set(context)
    try:
        yield context
    finally:
        current.reset(token)


def current_fields() -> tuple[str, ...] | None:
    """The current context as `change.context` stores it: its fields, in order."""
    if (now := current.get()) is None:
        return None
    return now.operation, now.principal, now.request_id, now.source_address, now.origin
