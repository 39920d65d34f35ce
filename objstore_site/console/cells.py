"""The console in a namespace: pages and resources of a bucket are served by its home, and changes
of identities by the directory.

A session stays in the cell where its user logged in. Its data travels with each forwarded request,
and comes back with the response if it has changed.
"""

from __future__ import annotations

import base64
from collections.abc import Callable
from typing import Any

import orjson
from django.conf import settings
from django.contrib import messages
from django.contrib.sessions.backends.base import SessionBase
from django.contrib.sessions.middleware import SessionMiddleware
from django.core.exceptions import RequestDataTooBig
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from django.template.loader import render_to_string
from django.urls import Resolver404, resolve
from rest_framework.permissions import SAFE_METHODS

from objects.services import presign
from objstore_api.dashboard.middleware import POLICY
from objstore_api.rest import cells, problems
from objstore_api.rest.views import ApiView
from objstore_core.base import namespace
from objstore_core.base.errors import ServiceUnavailable, StoreError
from objstore_core.base.io import bridge
from objstore_core.tenants import tokens
from objstore_features.namespace import membership
from objstore_features.namespace.directory import propagation
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import Destination, isolation_error
from objstore_features.namespace.transport.connection import Headers
from objstore_features.namespace.transport.forwarding import Envelope
from objstore_features.namespace.transport.pool import pool_of
from objstore_site.console import peers
from objstore_site.console.peers import ENVELOPE

CONSOLE = "console"
_SESSION_HEADER = "X-Objstore-Session"
# Changes below these paths are the directory's.
_IDENTITY_PAGES = (
    "/ui/access/",
    "/ui/account/",
    "/admin/tenants/",
    "/admin/auth/",
    "/admin/password_change/",
)
# The directory checks log-ins while it answers, so that lock-outs and used codes count everywhere.
_LOGINS = frozenset({"ui:login", "ui:oidc_code", "admin:login"})
# The second may create an account, and reads a cookie that the first has signed.
_SOURCE_LOGINS = frozenset({"ui:source_start", "oauth_callback"})
_REST_LOGIN = "session"
_CHANGES_IDENTITIES = "objstore.changes_identities"
_PROXY_HEADERS = (b"x-forwarded-for", b"x-forwarded-proto")
_STALE = "This bucket's home is unreachable. You see its standby copy, which may be out of date."

GetResponse = Callable[[HttpRequest], HttpResponseBase]


class Forward(HttpResponse):
    """Stands in for the response of another cell, which `Console` fetches on the event loop."""

    def __init__(self, here: Membership, to: Destination, request: HttpRequest) -> None:
        super().__init__("This server cannot forward requests to another cell.", status=503)
        self._has_been_logged = True  # or Django would log this placeholder as an error
        self.here, self.to, self._request = here, to, request
        self.peer, self.scheme = request.META.get("REMOTE_ADDR", ""), request.scheme
        self.extra = {
            "session": dict(request.session.items()),
            "s3_endpoint": presign.endpoint_for(request.get_host()),
        }

    def request_headers(self, sent: Headers) -> Headers:
        """What this cell's proxy settings make of them, since the other cell has its own."""
        request = self._request
        headers = [pair for pair in sent if pair[0].replace(b"_", b"-") not in _PROXY_HEADERS]
        headers.append((b"x-forwarded-for", (peers.address(request) or "").encode()))
        headers.append((b"x-forwarded-proto", str(self.scheme).encode()))
        if request.headers.get("Origin") in settings.CSRF_TRUSTED_ORIGINS:
            headers = [pair for pair in headers if pair[0] != b"origin"]
            headers.append((b"origin", f"{self.scheme}://{request.get_host()}".encode()))
        return headers

    def refusal(self, error: StoreError) -> HttpResponse | None:
        """A page for a browser; None for a program."""
        return _unavailable_page(self._request, error)

    def has_session(self, headers: Headers) -> bool:
        return any(name.lower() == _SESSION_HEADER.lower().encode() for name, _ in headers)

    def save_session(self, headers: Headers) -> Headers:
        """Store what the other cell did to the session, and set its cookie. Blocking."""
        name, session = _SESSION_HEADER.lower().encode(), self._request.session
        sent = next(value for header, value in headers if header.lower() == name)
        data, has_new_key = orjson.loads(base64.b64decode(sent))
        if has_new_key:
            session.flush()
        session.clear()
        session.update(data)
        saving = SessionMiddleware(lambda _: HttpResponse())
        cookies = saving.process_response(self._request, HttpResponse()).cookies.values()
        kept = [pair for pair in headers if pair[0].lower() != name]
        return kept + [(b"set-cookie", one.OutputString().encode()) for one in cookies]


class Routing:
    """Follows the session middleware."""

    def __init__(self, get_response: GetResponse) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        if (here := membership.current) is None:
            return self._get_response(request)
        if (envelope := request.META.get(ENVELOPE)) is not None:
            return self._serve_forwarded(request, envelope)
        try:
            if here.is_isolated and not request.path_info.startswith("/static/"):
                raise isolation_error(here)
            to = _destination(here, request)
        except ServiceUnavailable as error:
            return _unavailable_page(request, error) or problems.response_for(error)
        except (StoreError, RequestDataTooBig) as error:
            return problems.response_for(error)
        if to.cell != here.cell:
            return Forward(here, to, request)
        request.META[_CHANGES_IDENTITIES] = to.changes_identities
        return self._get_response(request)

    def _serve_forwarded(self, request: HttpRequest, envelope: Envelope) -> HttpResponseBase:
        session = request.session = _CarriedSession(envelope.extra["session"])
        request.META[_CHANGES_IDENTITIES] = envelope.changes_identities
        forwarded = namespace.Forwarded(
            envelope.bucket, envelope.is_stale, envelope.extra["s3_endpoint"]
        )
        token = namespace.forwarded.set(forwarded)
        try:
            response = self._get_response(request)
        finally:
            namespace.forwarded.reset(token)
        if session.modified:
            encoded = orjson.dumps([dict(session.items()), session.has_new_key])
            response[_SESSION_HEADER] = base64.b64encode(encoded).decode()
        session.modified = False
        return response


class Propagation:
    """Follows the message middleware. At the directory, a change waits for the other cells."""

    def __init__(self, get_response: GetResponse) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        is_page = request.path_info.startswith(("/ui/", "/admin/"))
        envelope = request.META.get(ENVELOPE)
        if (
            is_page
            and envelope is not None
            and envelope.is_stale
            and "HX-Request" not in request.headers
        ):
            messages.warning(request, _STALE)
        response = self._get_response(request)
        if request.META.get(_CHANGES_IDENTITIES) and response.status_code < 400:
            try:
                behind = propagation.propagate()
            except StoreError as error:
                return problems.response_for(error)
            if behind:
                response[propagation.BEHIND_HEADER] = ", ".join(behind)
            if (
                behind
                and is_page
                and request.resolver_match
                and request.resolver_match.view_name not in _LOGINS | _SOURCE_LOGINS
            ):
                messages.warning(request, propagation.warning(behind))
        return response


class _CarriedSession(SessionBase):
    """Lasts for one request, and is stored nowhere."""

    def __init__(self, data: dict[str, Any]) -> None:
        super().__init__()
        self._session_cache = data
        self.has_new_key = False

    def is_empty(self) -> bool:
        return False  # or this cell would delete the other one's cookie

    def cycle_key(self) -> None:
        self.modified = self.has_new_key = True

    def flush(self) -> None:
        self.clear()
        self.has_new_key = True

    def create(self) -> None:
        self.cycle_key()

    def save(self, must_create: bool = False) -> None:
        self.modified = True


def _unavailable_page(request: HttpRequest, error: StoreError) -> HttpResponse | None:
    if not request.path_info.startswith(("/ui/", "/admin/")) or "HX-Request" in request.headers:
        return None
    page = render_to_string("dashboard/cells/unavailable.html", {"detail": error.message})
    return HttpResponse(
        page,
        status=503,
        headers={"Content-Security-Policy": POLICY, "Cache-Control": "no-store"},
    )


def _destination(here: Membership, request: HttpRequest) -> Destination:
    own, is_change = Destination(here.cell), request.method not in SAFE_METHODS
    try:
        match = resolve(request.path_info)
    except Resolver404:
        return own
    view = getattr(match.func, "cls", None)
    is_resource = isinstance(view, type) and issubclass(view, ApiView)
    is_rest_login = is_resource and view is not None and view.resource_name() == _REST_LOGIN
    is_login = request.method == "POST" and (is_rest_login or match.view_name in _LOGINS)
    if is_login or match.view_name in _SOURCE_LOGINS:
        is_up = here.is_directory or bridge.run(_is_alive(here, here.directory))
        return Destination(here.directory, changes_identities=True) if is_up else own
    if is_resource and view is not None:
        return cells.destination(
            here,
            view,
            str(request.method),
            match.kwargs,
            lambda: _json_of(request),
            is_authenticated=lambda: _has_credential(request),
        )
    if is_change and request.path_info.startswith(_IDENTITY_PAGES):
        return Destination(here.directory, changes_identities=True)
    if "bucket" in match.kwargs:
        found = cells.of_bucket(here, match.kwargs["bucket"]) or own
        return found.for_resource(match.route.split("/"))
    return own


async def _is_alive(here: Membership, cell: str) -> bool:
    return await pool_of(here, cell).is_alive()


def _json_of(request: HttpRequest) -> Any:
    try:
        return orjson.loads(request.body.removeprefix(b"\xef\xbb\xbf"))
    except ValueError:
        return None


def _has_credential(request: HttpRequest) -> bool:
    """Strangers must not make this cell ask all the others."""
    secret = request.headers.get("Authorization", "").strip().partition(" ")[2].strip()
    return tokens.find(secret) is not None if secret else "_auth_user_id" in request.session
