"""The base classes of all REST views: `ApiView` for management, `DataView` for buckets and data."""

from __future__ import annotations

import re
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import replace
from functools import cached_property
from typing import Any, ClassVar, Concatenate, ParamSpec, TypeVar, cast
from urllib.parse import unquote_to_bytes
from uuid import UUID

from django.http import HttpRequest
from django.middleware.gzip import GZipMiddleware
from rest_framework.exceptions import NotAuthenticated
from rest_framework.permissions import SAFE_METHODS, BasePermission
from rest_framework.renderers import JSONRenderer
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.serializers import Serializer
from rest_framework.views import APIView

from objects import blocking
from objects.access.requester import Requester
from objects.services import admission
from objects.store import Store
from objects.values.client import MFA_HEADER, ClientInfo
from objstore_api.rest import problems
from objstore_api.rest.access_log import LoggedRequest, Outcome
from objstore_api.rest.authentication import BearerAuthentication, ConsoleAuthentication
from objstore_api.rest.parsers import AlwaysJson, BoundedJsonParser
from objstore_api.rest.serializers import validated
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidURI, StoreError
from objstore_core.base.io.progress import StallWatchdog
from objstore_core.base.names import new_id
from objstore_core.base.observability import metrics
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.tenants.iam.actors import connection_keys
from objstore_core.tenants.models import Role
from objstore_core.tenants.roles import Identity

P = ParamSpec("P")
T = TypeVar("T")

TENANT_HEADER = "X-Objstore-Tenant"
# Set in the WSGI environment by the console's own server, such as "1.3".
TLS_VERSION = "objstore.tls_version"
# Replaces `call` while a command calls a view. Rate limits and access logs then do not apply.
service_runner: ContextVar[Callable[..., Any] | None] = ContextVar("service_runner", default=None)


def call(
    service: Callable[Concatenate[Store, P], Coroutine[Any, Any, T]],
    *args: P.args,
    **kwargs: P.kwargs,
) -> T:
    """`blocking.call` that fails with 503 when the service stops making progress."""
    if runner := service_runner.get():
        return cast("T", runner(service, *args, **kwargs))

    async def watched(store: Store) -> T:
        with StallWatchdog(config().s3.stall_timeout_s).watch():
            return await service(store, *args, **kwargs)

    return blocking.call(watched)


class HasRole(BasePermission):
    """Requires authentication and the view's `role`."""

    def has_permission(self, request: Request, view: Any) -> bool:
        if request.auth is None:
            raise NotAuthenticated("Send `Authorization: Bearer TOKEN`, or log in to the console.")
        if role := view.role_for(request.method):
            view.identity.require(role, change=request.method not in view.reading_methods)
        return True


class ApiView(APIView):
    authentication_classes: Sequence[Any] = (BearerAuthentication, ConsoleAuthentication)
    permission_classes: Sequence[Any] = (HasRole,)
    parser_classes = (BoundedJsonParser,)
    renderer_classes = (JSONRenderer,)
    content_negotiation_class = AlwaysJson

    # The least role that may call the view. None: the view authorizes each action itself.
    role: ClassVar[str | None] = Role.OPERATOR
    # The least role for methods that change something, if that is a higher one.
    change_role: ClassVar[str | None] = None
    reading_methods: ClassVar[tuple[str, ...]] = tuple(SAFE_METHODS)
    # PUT takes an object body through `objstore_api.rest.transfers.receive`.
    streams_body: ClassVar[bool] = False
    # Whose request history this belongs to. An operator's belongs to no tenant.
    tenant_id: UUID | None = None
    _error: Exception | None = None

    @classmethod
    def role_for(cls, method: str) -> str | None:
        return cls.role if method in cls.reading_methods else cls.change_role or cls.role

    @classmethod
    def resource_name(cls) -> str:
        """`BucketListView` is `bucket_list` in URL names, operation ids and metrics."""
        return re.sub(r"(?<!^)(?=[A-Z])", "_", cls.__name__.removesuffix("View")).lower()

    @cached_property
    def identity(self) -> Identity:
        identity: object = self.request.auth
        assert isinstance(identity, Identity)
        peer, is_secure = self.context.source_address, self.request.is_secure()
        keys = connection_keys(peer, is_secure, self.request.headers)
        return replace(identity, request_keys=keys)

    @property
    def chosen_tenant(self) -> str | None:
        return self.request.headers.get(TENANT_HEADER) or None

    def body(self, shape: type[Serializer[Any]]) -> dict[str, Any]:
        """The validated JSON body. No body counts as `{}`."""
        return validated(shape, {} if self.request.stream is None else self.request.data)

    def query(self, shape: type[Serializer[Any]]) -> dict[str, Any]:
        """The validated query parameters. Only list fields may be repeated."""
        lists = {name for name, field in shape().fields.items() if hasattr(field, "child")}
        given = self.request.query_params.lists()
        return validated(
            shape, {name: v if name in lists or len(v) > 1 else v[0] for name, v in given}
        )

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
        method = str(request.method).lower()
        self.context = RequestContext(
            operation=f"{method if method in self.http_method_names else 'other'}"
            f"_{self.resource_name()}",
            principal="anonymous",
            request_id=new_id().hex,
            source_address=request.META.get("REMOTE_ADDR", ""),
            origin="rest",
        )
        with acting_as(self.context):
            response = super().dispatch(request, *args, **kwargs)
            try:
                self.finished(self._error or response)
            except StoreError as error:
                response = self.finalize_response(self.request, self.handle_exception(error))
        setattr(response, "request_context", self.context)  # noqa: B010
        setattr(response, "tenant_id", self.tenant_id)  # noqa: B010
        response["X-Request-Id"] = self.context.request_id
        if isinstance(response, Response):
            response["Cache-Control"] = "no-store"
            return GZipMiddleware(lambda _: response.render())(request)
        return response

    def perform_authentication(self, request: Request) -> None:
        if request.auth is not None:
            self.context.principal = self.identity.actor
            if not self.identity.is_operator:
                self.tenant_id = self.identity.acting_user().tenant_id

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        super().initial(request, *args, **kwargs)
        try:
            unquote_to_bytes(request.META.get("QUERY_STRING", "").encode("latin-1")).decode()
        except UnicodeError:
            raise InvalidURI("The query string is not valid UTF-8.") from None

    def handle_exception(self, exc: Exception) -> Any:
        self._error = exc
        return problems.response_for(exc)

    def finished(self, outcome: Outcome) -> None:
        """Called with the view's response, or with what it raised."""


class DataView(ApiView):
    """A view that passes `self.requester` to a service, which authorizes the request."""

    role: ClassVar[str | None] = None
    unlimited_methods: ClassVar[tuple[str, ...]] = ()

    def setup(self, request: HttpRequest, *args: Any, **kwargs: Any) -> None:
        super().setup(request, *args, **kwargs)
        self.logged = LoggedRequest(self)

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        super().initial(request, *args, **kwargs)
        if service_runner.get():
            return
        # A page makes many calls in process, and must stay usable at any limit.
        if self.context.origin != "console" and request.method not in self.unlimited_methods:
            call(admission.admit, self.requester, self.kwargs.get("bucket"))
            metrics.rate_accepted.add()

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
        response = super().dispatch(request, *args, **kwargs)
        response.bucket = self.logged.bucket
        return response

    def finished(self, outcome: Outcome) -> None:
        if not (getattr(outcome, "is_pending", False) or service_runner.get()):
            self.logged.finish(outcome)

    @cached_property
    def requester(self) -> Requester:
        credential = self.identity.credential(self.chosen_tenant)
        who = Requester(credential, self.client(), is_operator=self.identity.is_operator)
        self.logged.who = who
        return who

    def client(self, headers: Mapping[str, str] | None = None) -> ClientInfo:
        """The request's connection. `headers` adds those that the view wants parsed."""
        sent = self.request.headers
        names = ("host", "referer", "user-agent", MFA_HEADER)
        common = {name: sent[name] for name in names if name in sent}
        return ClientInfo(
            peer=self.context.source_address,
            secure=self.request.is_secure(),
            tls_version=self.request.META.get(TLS_VERSION),
            auth_type="REST-HEADER",
            headers={**common, **(headers or {})},
        )
