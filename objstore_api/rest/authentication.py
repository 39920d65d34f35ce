"""Bearer tokens and console sessions. Both put an `Identity` in `request.auth`."""

from __future__ import annotations

from typing import Any

from django.contrib.auth.models import AnonymousUser, User
from rest_framework.authentication import BaseAuthentication, SessionAuthentication
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.request import Request

from objstore_core.tenants import tokens
from objstore_core.tenants.roles import Identity


class BearerAuthentication(BaseAuthentication):
    def authenticate(self, request: Request) -> tuple[AnonymousUser, Identity] | None:
        scheme, _, secret = request.headers.get("Authorization", "").strip().partition(" ")
        if scheme.lower() != "bearer":
            return None
        token = tokens.find(secret.strip())
        if token is None or not tokens.is_valid(token):
            raise AuthenticationFailed("The token is unknown, revoked or expired.")
        return AnonymousUser(), Identity.of_token(token)

    def authenticate_header(self, request: Request) -> str:
        return 'Bearer realm="objstore"'


class ConsoleAuthentication(SessionAuthentication):
    def authenticate(self, request: Request) -> tuple[User, Identity] | None:
        # Django's own request, so that the CSRF check does not read JSON as a form.
        original: Any = request._request
        if not original.user.is_active:
            return None
        self.enforce_csrf(original)
        return original.user, Identity.of_login(original.user)
