"""The entry of MinIO's admin API."""

from __future__ import annotations

import orjson

from core.errors import OperationNotImplemented, StoreError
from objects.store import Store
from s3.wire import Call, Operation, Reply


async def serve(call: Call, store: Store) -> Reply:
    raise OperationNotImplemented("This call of MinIO's admin API is not implemented.")


def error_reply(call: Call, error: StoreError) -> Reply:
    body = {"Code": error.code, "Message": error.message, "RequestId": call.request_id}
    return Reply(error.status, [(b"content-type", b"application/json")], orjson.dumps(body))


OPERATION = Operation(
    name="MinioAdmin",
    method="",
    level="service",
    query=(),
    optional=(),
    header="",
    wants_version=False,
    body="form",
    handler=serve,
    public=True,
    rechecked=False,
)
