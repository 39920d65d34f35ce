"""Adds REST and dashboard requests to the access log of the bucket that their route names."""

from __future__ import annotations

from contextlib import suppress
from time import monotonic
from typing import Any

from django.http.response import HttpResponseBase
from rest_framework.exceptions import APIException

from buckets.values import BucketView
from objects import blocking
from objects.access.requester import Requester
from objects.access_logs.records import Record
from objects.metadata.found import Question
from objects.services import denials
from objects.services.access_logs import delivery, recording
from objects.store import Store
from objstore_api.rest import problems
from objstore_core.base.errors import NotAuthorized, StoreError
from objstore_core.base.names import is_bucket_name

Outcome = HttpResponseBase | Exception


def _is_unauthenticated(outcome: Outcome) -> bool:
    """The 403 is that of a session without its CSRF token."""
    return isinstance(outcome, APIException) and outcome.status_code in (401, 403)


class LoggedRequest:
    """Made before a `DataView` runs, and told its outcome."""

    def __init__(self, view: Any) -> None:
        self._view = view
        self._began = monotonic()
        self.who: Requester | None = None
        # Set by a view whose route does not name them.
        self.bucket_name: str | None = view.kwargs.get("bucket")
        self.key: str | None = view.kwargs.get("key")

    @property
    def bucket(self) -> BucketView | None:
        """The bucket, if a service has looked it up anyway."""
        seen = self.who.bucket if self.who else None
        return seen if seen is not None and seen.name == self.bucket_name else None

    def finish(self, outcome: Outcome) -> None:
        """From the request's thread. Raises if a denial cannot be audited."""
        if isinstance(outcome, StoreError) and denials.is_denial(outcome):
            blocking.call(self._audit, outcome)
        elif self.bucket_name and _is_unauthenticated(outcome):
            blocking.call(self._audit, NotAuthorized())
        if self._may_be_logged:
            with suppress(StoreError):
                blocking.call(self._log, outcome)

    async def finish_on_loop(self, store: Store, outcome: Outcome) -> None:
        if isinstance(outcome, StoreError):
            await self._audit(store, outcome)
        await self._log(store, outcome)

    async def _audit(self, store: Store, error: StoreError) -> None:
        bucket = self.bucket or self.bucket_name
        answer = await denials.audited(store, self._view.context, bucket, error, self.key)
        if answer is not error:
            raise answer

    async def _log(self, store: Store, outcome: Outcome) -> None:
        bucket = self.bucket
        if bucket is None and self._may_be_logged:
            with suppress(StoreError):  # the log must not fail the request
                bucket = (await store.look(Question(None, self.bucket_name))).bucket
        if bucket is not None and delivery.is_logged(bucket):
            recording.add_request(store, bucket, self._view.client(), self._record(outcome))

    @property
    def _may_be_logged(self) -> bool:
        """Requests without a valid credential are not logged."""
        if self.bucket is not None:
            return delivery.is_logged(self.bucket)
        is_known = self._view.context.principal != "anonymous"
        return is_known and is_bucket_name(self.bucket_name or "")

    def _record(self, outcome: Outcome) -> Record:
        view, request = self._view, self._view.request
        code, sent = None, None
        if isinstance(outcome, Exception):
            status, code = problems.status_and_code(outcome)
        else:
            status = outcome.status_code
            sent = None if request.method == "HEAD" else outcome.get("Content-Length")
        return Record(
            operation=f"API.{request.method}.{view.resource_name().upper()}",
            status=status,
            request_id=view.context.request_id,
            requester=view.context.principal,
            key=self.key,
            method=request.method,
            target=request.get_full_path(),
            error_code=code,
            bytes_sent=int(sent or 0),
            duration_s=monotonic() - self._began,
            version_id=request.GET.get("versionId"),
        )
