"""Enforces second factors on the sessions of every page and API."""

from __future__ import annotations

from typing import Any

from django.contrib.auth.models import AnonymousUser
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils.deprecation import MiddlewareMixin
from django.utils.functional import SimpleLazyObject
from django_htmx.http import HttpResponseClientRedirect

from objstore_api.rest.problems import problem
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.tenants import second_factor

# All that a log-in can reach until it has set up a required second factor.
_ENROLMENT_PATHS = (
    "/ui/account/two-factor/", "/ui/login/", "/ui/logout/", "/api/v1/session", "/api/v1/session/",
)  # fmt: skip
_ENROLMENT_PREFIXES = ("/static/", "/ui/login/oidc/", "/oauth_callback")
_PAGE_PREFIXES = ("/ui/", "/admin/", "/api/v1/docs")
_HAS_DEVICE = """
SELECT EXISTS (SELECT FROM second_factor WHERE user_id = %s) WHERE verify_login(%s, %s)
"""


class RequireSecondFactor(MiddlewareMixin):
    """Ends a session that has not passed its user's second factor. Follows django-otp's."""

    def process_request(self, request: Any) -> None:
        user = request.user
        request.user = SimpleLazyObject(lambda: _verified(request, user))


def _verified(request: HttpRequest, user: Any) -> Any:
    if user.is_anonymous:
        return user
    has_device = statements.one(_HAS_DEVICE, user.pk, user.pk, request.session.session_key)
    if has_device and not user.is_verified():
        request.session.flush()
        return AnonymousUser()
    return user


class RequireEnrolment(MiddlewareMixin):
    """Confines a log-in that lacks a required second factor to the page that sets one up."""

    def process_request(self, request: Any) -> HttpResponse | None:
        if not config().console.require_second_factor:
            return None
        path, user = request.path_info, request.user
        if path in _ENROLMENT_PATHS or path.startswith(_ENROLMENT_PREFIXES):
            return None
        if user.is_anonymous or user.is_verified() or not second_factor.is_required(user):
            return None
        url = reverse("ui:two_factor")
        if "HX-Request" in request.headers:
            return HttpResponseClientRedirect(url)
        if path == "/" or path.startswith(_PAGE_PREFIXES):
            return HttpResponseRedirect(url)
        return problem(
            403, "SecondFactorRequired", f"Set up two-factor authentication at {url} first."
        )
