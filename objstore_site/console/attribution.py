"""Attributes the changes of a console request to its user."""

from __future__ import annotations

from collections.abc import Callable

from django.http import HttpRequest, HttpResponse

from objstore_core.base import request_context
from objstore_core.base.names import new_id
from objstore_site.console import peers


class RequestContextMiddleware:
    """Comes after the authentication middleware."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponse:
        if request.method in ("GET", "HEAD", "OPTIONS"):
            return self._get_response(request)
        user = request.user
        context = request_context.RequestContext(
            operation="",
            principal=f"console:{user.get_username()}" if user.is_authenticated else "anonymous",
            request_id=new_id().hex,
            source_address=peers.address(request) or "",
            origin="console",
        )
        with request_context.acting_as(context):
            return self._get_response(request)

    def process_view(self, request: HttpRequest, *_: object) -> None:
        """Name the operation, now that the URL is resolved."""
        if (context := request_context.current.get()) and request.resolver_match:
            context.operation = request.resolver_match.view_name
