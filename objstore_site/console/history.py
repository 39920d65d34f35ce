"""Adds REST requests to the activity history."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from time import monotonic
from typing import Any
from uuid import UUID

from django.db import connection
from django.http import HttpResponse
from django.http.response import HttpResponseBase

from buckets.values import BucketView
from objstore_api.rest import problems
from objstore_core.base.request_context import RequestContext
from objstore_core.django_helpers import statements
from objstore_features.activity.recorder import Failure, Recorder
from objstore_site.console.exchange import Exchange, Message


class RestHistory:
    def __init__(self) -> None:
        self._recorder = Recorder()

    async def run(self) -> None:
        """Until it is cancelled, which saves the last counts."""
        try:
            await self._recorder.run(_execute_aside)
        finally:
            await self._recorder.close(_execute_aside)

    def add(
        self,
        scope: Message,
        exchange: Exchange,
        response: HttpResponseBase,
        context: RequestContext,
        tenant_id: UUID | None,
        duration_s: float,
        bucket: BucketView | None = None,
    ) -> None:
        status = response.status_code
        sent = 0 if scope["method"] == "HEAD" else exchange.bytes_out
        self._recorder.count(tenant_id, status, duration_s, exchange.bytes_in, sent, bucket)
        self._recorder.live.recent.append((
            monotonic() - duration_s, tenant_id, None, context.principal, None, context.operation,
            scope["path"], None, status, duration_s, exchange.bytes_in + sent,
            context.source_address, context.request_id,
        ))  # fmt: skip
        is_problem = status >= 400 and response.get("Content-Type") == problems.MEDIA_TYPE
        if not is_problem or not isinstance(response, HttpResponse):
            return
        problem = json.loads(response.content)
        # The reason can quote an invalid value, and management requests carry secrets.
        is_sensitive = status == 400 and "/buckets/" not in scope["path"]
        failure = Failure(
            tenant_id=tenant_id,
            operation=context.operation,
            resource=scope["path"],
            status=status,
            code=problem["code"],
            reason="The request is invalid." if is_sensitive else problem["detail"],
            principal=context.principal,
            address=context.source_address,
            request_id=context.request_id,
            explanation=getattr(response, "denial", None) or {},
        )
        self._recorder.add_failure(failure)


async def _execute_aside(statement: str, batch: str) -> Sequence[Any]:
    return await asyncio.to_thread(_execute, statement, batch)


def _execute(statement: str, batch: str) -> Sequence[Any]:
    try:
        return statements.rows(statement, batch)
    finally:
        connection.close()
