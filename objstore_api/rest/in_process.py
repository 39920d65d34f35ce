"""Calls REST resources in process, so that pages and GraphQL share their checks."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from importlib import import_module
from io import BytesIO
from typing import Any

from django.core.handlers.wsgi import WSGIRequest
from django.core.serializers.json import DjangoJSONEncoder
from django.http import Http404, HttpRequest
from django.urls import resolve
from django.utils.http import urlencode

from objstore_api.rest.router import PREFIX
from objstore_api.rest.views import TENANT_HEADER, TLS_VERSION, ApiView
from objstore_core.base.names import new_id
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.tenants.roles import Identity
from objstore_features.namespace import membership

# What policy conditions and absolute URLs depend on.
INHERITED = (
    "REMOTE_ADDR",
    "SERVER_NAME",
    "SERVER_PORT",
    "HTTP_HOST",
    "HTTP_REFERER",
    "HTTP_USER_AGENT",
    "HTTP_X_AMZ_MFA",
    TLS_VERSION,
)


@dataclass(frozen=True)
class Api:
    """Paths are below /api/v1/ and not percent-encoded. Errors are raised, not rendered."""

    request: HttpRequest
    identity: Identity
    tenant: str | None
    origin: str = "console"
    # By default, each call has an id of its own.
    request_id: str = ""

    def get(self, path: str, /, **query: Any) -> Any:
        return self.send("GET", path, query=query).data

    def post(self, path: str, body: Any = None, /, **query: Any) -> Any:
        return self.send("POST", path, body, query=query).data

    def put(self, path: str, body: Any = None, /, **query: Any) -> Any:
        return self.send("PUT", path, body, query=query).data

    def patch(self, path: str, body: Any = None, /, **query: Any) -> Any:
        return self.send("PATCH", path, body, query=query).data

    def delete(self, path: str, /, **query: Any) -> Any:
        return self.send("DELETE", path, query=query).data

    def send(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str | None] | None = None,
    ) -> Any:
        """The resource's response. Parameters and headers that are None are left out."""
        match = resolve(f"/{PREFIX}{path}")
        resource: Any = getattr(match.func, "cls", None)
        if resource is None:
            raise Http404
        return self.call(resource, method, match.kwargs, body, query=query, headers=headers)

    def call(
        self,
        resource: type[ApiView],
        method: str,
        arguments: Mapping[str, Any],
        body: Any = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str | None] | None = None,
    ) -> Any:
        """Like `send`, given the view and its path's parameters, which may hold any text."""
        if (here := membership.current) is None:
            return self.call_here(resource, method, arguments, body, query=query, headers=headers)
        # By name, because the other cell answers through this module.
        remote_calls = import_module("objstore_api.rest.remote_calls")
        options = {"query": query, "headers": headers}
        return remote_calls.call(here, self, resource, method, arguments, body, options)

    def call_here(
        self,
        resource: type[ApiView],
        method: str,
        arguments: Mapping[str, Any],
        body: Any = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str | None] | None = None,
    ) -> Any:
        """`call` in this cell of a namespace, whichever one holds the bucket."""
        inner = self._request(method, body, query or {}, headers or {})
        view: Any = resource()
        view.setup(inner, **arguments)
        view.request = view.initialize_request(inner)
        view.request.user, view.request.auth = self.request.user, self.identity
        view.context = RequestContext(
            operation=f"{method.lower()}_{view.resource_name()}",
            principal=self.identity.actor,
            request_id=self.request_id or new_id().hex,
            source_address=inner.META.get("REMOTE_ADDR", ""),
            origin=self.origin,
        )
        with acting_as(view.context):
            view.initial(view.request)
            handler = getattr(view, method.lower(), view.http_method_not_allowed)
            try:
                response = handler(view.request, **arguments)
            except Exception as error:
                view.finished(error)
                raise
            view.finished(response)
            return response

    def _request(
        self, method: str, body: Any, query: Mapping[str, Any], headers: Mapping[str, str | None]
    ) -> HttpRequest:
        content = b"" if body is None else json.dumps(body, cls=DjangoJSONEncoder).encode()
        given = {name: value for name, value in query.items() if value is not None}
        environ = {name: value for name, value in self.request.META.items() if name in INHERITED}
        for name, value in {**headers, TENANT_HEADER: self.tenant}.items():
            if value is not None:
                environ["HTTP_" + name.upper().replace("-", "_")] = value
        if self.origin != "console":
            environ["PATH_INFO"] = self.request.path_info
        environ |= {
            "REQUEST_METHOD": method,
            "QUERY_STRING": urlencode(given, doseq=True),
            "CONTENT_TYPE": "application/json",
            "CONTENT_LENGTH": str(len(content)),
            "wsgi.input": BytesIO(content),
            "wsgi.url_scheme": self.request.scheme,
        }
        return WSGIRequest(environ)
