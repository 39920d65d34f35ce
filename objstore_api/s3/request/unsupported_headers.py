"""Documented request headers that would change an operation's result, and that we lack.

Those of encryption, object lock, appends and conditional writes are refused by
`objstore_api.s3.handlers.drafts`, in its one pass over a write's headers.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from objstore_api.s3.wire import Call, Handler, Reply
from objstore_core.base.errors import OperationNotImplemented


class UnsupportedHeader(NamedTuple):
    name: str
    operations: tuple[str, ...]
    # The value that asks for what we do anyway.
    accepted: str | None = None


UNSUPPORTED_HEADERS = (
    UnsupportedHeader("x-amz-bucket-namespace", ("CreateBucket",), "global"),
    UnsupportedHeader("x-amz-confirm-remove-self-bucket-access", ("PutBucketPolicy",), "false"),
    UnsupportedHeader("x-amz-if-match-initiated-time", ("AbortMultipartUpload",)),
)


def refusing_unsupported(operation: str, handler: Handler) -> Handler:
    """Put the check before a handler. An operation without such headers pays nothing."""
    headers = [header for header in UNSUPPORTED_HEADERS if operation in header.operations]
    if not headers:
        return handler

    async def checked(call: Call, store: Any) -> Reply:
        for name, _, accepted in headers:
            value = call.headers.get(name)
            if value and value.lower() != accepted:
                raise OperationNotImplemented(f"The header {name} is not implemented.", header=name)
        return await handler(call, store)

    return checked
