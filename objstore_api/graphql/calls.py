"""The context of every resolver: how it calls a REST resource as the request's caller."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

import strawberry

from objstore_api.rest.in_process import Api
from objstore_api.rest.views import ApiView
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import RequestTimeout


@dataclass(frozen=True)
class Calls:
    """Each call is authorized, rate-limited and logged as the same REST request would be."""

    api: Api
    deadline: float

    @classmethod
    def beginning_now(cls, api: Api) -> Calls:
        return cls(api, clock.monotonic() + config().graphql.timeout_s)

    def for_tenant(self, name: str) -> Calls:
        """Resources refuse another tenant than the caller's own, unless it is an operator."""
        return replace(self, api=replace(self.api, tenant=name))

    def get(
        self, resource: type[ApiView], query: Mapping[str, Any] | None = None, **arguments: Any
    ) -> Any:
        """The body of the response. `arguments` are the parameters of the resource's path."""
        return self.send(resource, "GET", query=query, **arguments).data

    def send(
        self,
        resource: type[ApiView],
        method: str,
        body: Mapping[str, Any] | None = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str | None] | None = None,
        **arguments: Any,
    ) -> Any:
        """The response. Members of the body that are None are left out."""
        if clock.monotonic() > self.deadline:
            raise RequestTimeout("The request ran out of time, so this field was not executed.")
        given = body and {name: value for name, value in body.items() if value is not None}
        return self.api.call(resource, method, arguments, given, query=query, headers=headers)


Info = strawberry.Info[Calls, None]
