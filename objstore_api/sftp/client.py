"""Calls the file services for one logged-in client, in the cell that is the bucket's home."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import cache
from time import monotonic
from typing import Any, TypeVar, cast, get_type_hints

import msgspec
import psycopg

from objects.access.requester import Requester
from objects.services.files import changes, dispatch, entries, uploads
from objects.store import Store
from objects.values.client import ClientInfo
from objstore_api.sftp.allowance import Allowance
from objstore_api.sftp.logins import Login
from objstore_api.sftp.paths import Place
from objstore_api.sftp.reporting import Call, Reporter
from objstore_core.base import backoff
from objstore_core.base.errors import (
    DatabaseUnavailable,
    InternalError,
    RateLimited,
    ServiceUnavailable,
    SlowDown,
    StoreError,
)
from objstore_core.base.io.progress import StallWatchdog
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.tenants.principal import is_access_key
from objstore_features.namespace import membership, remote_objects
from objstore_features.namespace.routing import isolation_error, router_of

log = logging.getLogger(__name__)

T = TypeVar("T")

_MEMORY_ATTEMPTS = 30
_RETRY_S = 30.0
# After an unknown outcome, repeating these could act on a later file, or report the wrong error.
_NOT_REPEATABLE = (changes.make_folder, changes.remove_folder, changes.remove_file, changes.move)


@dataclass(frozen=True)
class Client:
    store: Store
    reporter: Reporter
    memory: Allowance
    stalls: StallWatchdog
    login: Login
    info: ClientInfo

    async def call(self, service: Callable[..., Awaitable[T]], place: Place, **arguments: Any) -> T:
        """Run a service and report it. Every failure is a `StoreError`."""
        call = self.begin(service, place)
        call.bytes_in = arguments["body"].length if "body" in arguments else 0
        try:
            return cast("T", await self.run(call, **arguments))
        finally:
            self.reporter.add(call)

    def begin(self, service: Callable[..., Any], place: Place) -> Call:
        """For a call that is reported later than it returns."""
        who = Requester(self.login.caller.key_id, self.info)
        operation = dispatch.OPERATIONS[service.__name__]
        return Call(operation, place, who, self.login.caller, monotonic())

    async def run(self, call: Call, **arguments: Any) -> Any:
        """The result of a call from `begin`. SFTP clients do not retry, so this does."""
        name, principal = call.operation.name, call.caller.key_id
        attempts, deadline = 0, None
        with acting_as(RequestContext(name, principal, call.request_id, call.peer, "sftp")):
            while True:
                if "body" in arguments:
                    arguments["body"].rewind()
                try:
                    return await self.guard(call, self._route(call, arguments))
                except StoreError as error:
                    attempts, deadline = attempts + 1, deadline or monotonic() + _RETRY_S
                    if monotonic() >= deadline or not _may_repeat(call, arguments, error):
                        raise
                await asyncio.sleep(backoff.delay_s(attempts, 0.1, 2))
                call.who, call.error = Requester(principal, self.info), None

    async def guard(self, call: Call, work: Awaitable[T]) -> T:
        """Await a step of a call, unless it stalls, and note its failure."""
        try:
            with self.stalls.watch():
                return await work
        except StoreError as error:
            call.error = error
        except psycopg.OperationalError:
            call.error = DatabaseUnavailable()
        except Exception:
            log.exception("Request failed", extra={"request_id": call.request_id})
            call.error = InternalError()
        raise call.error

    async def reserve(self, size_bytes: int) -> None:
        """Take memory for a buffer, waiting a while for others to release some."""
        for attempt in range(1, _MEMORY_ATTEMPTS + 1):
            if self.memory.take(self.login.caller.user_id, size_bytes):
                return
            await asyncio.sleep(backoff.delay_s(attempt, 0.02, 0.5))
        raise SlowDown("The server has no memory for so many transfers at once.")

    def release(self, size_bytes: int) -> None:
        self.memory.give_back(self.login.caller.user_id, size_bytes)

    async def _route(self, call: Call, arguments: dict[str, Any]) -> Any:
        service, (bucket, key, *_) = call.operation.service, call.place
        if is_access_key(call.caller.key_id) and service is not uploads.abort_upload:
            await self.login.confirm(self.store)
        if (cell := await self._other_cell(call)) is None:
            return await dispatch.run(
                self.store, call.who, service.__name__, bucket, key, arguments
            )
        response = await remote_objects.call_file_service(
            self.store, call.who, cell, service.__name__, bucket, key, arguments
        )
        if service is entries.read_file:
            return response
        return msgspec.convert(await response.json(), _result_type(service.__name__))

    async def _other_cell(self, call: Call) -> str | None:
        if (here := membership.current) is None:
            return None
        if here.is_isolated:
            raise isolation_error(here)
        router = router_of(self.store)
        home = await router.of_bucket(here, call.place.bucket)
        if home is None and call.operation.service is changes.make_folder and not call.place.key:
            home = await router.of_new_bucket(here, None)
        return None if home is None or home.cell == here.cell else home.cell


def _may_repeat(call: Call, arguments: dict[str, Any], error: StoreError) -> bool:
    service = call.operation.service
    is_conditional = service is uploads.write_file and not arguments["overwrites"]
    if is_conditional or service in _NOT_REPEATABLE:
        return isinstance(error, ServiceUnavailable | SlowDown)  # refusals, as during a move
    return error.public.status == 503 and not isinstance(error, RateLimited)  # that has waited


@cache
def _result_type(service: str) -> Any:
    return get_type_hints(dispatch.OPERATIONS[service].service)["return"]
