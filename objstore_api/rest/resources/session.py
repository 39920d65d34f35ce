"""Logging in and out with a console account. Failures count towards the console's lockout."""

from __future__ import annotations

from typing import Any, cast

from django.contrib import auth
from django.middleware.csrf import get_token
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.exceptions import AuthenticationFailed, Throttled
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.directory import claim_login_code
from objstore_api.rest.authentication import ConsoleAuthentication
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView
from objstore_core.tenants import second_factor
from objstore_core.tenants.roles import Identity


class SecondFactorRequired(AuthenticationFailed):
    """The password was right, and the code was not."""


class LoginSerializer(Shape):
    username = serializers.CharField(max_length=150)
    password = Text(max_length=1024)
    code = serializers.CharField(
        max_length=64, default="", allow_blank=True, help_text="A TOTP or recovery code, if set up."
    )


class SessionSerializer(Shape):
    csrf_token = serializers.CharField(help_text="Send it as `X-CSRFToken` with every change.")


@route("session")
class SessionView(ApiView):
    role = None
    authentication_classes = ()
    permission_classes = ()

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        super().initial(request, *args, **kwargs)
        self.original = cast(Any, request._request)
        ConsoleAuthentication().enforce_csrf(self.original)

    @extend_schema(responses=SessionSerializer)
    def get(self, request: Request) -> Response:
        """Get a CSRF token and its cookie."""
        return Response({"csrf_token": get_token(self.original)})

    @extend_schema(request=LoginSerializer, responses=SessionSerializer)
    def post(self, request: Request) -> Response:
        """Log in. This replaces the CSRF token."""
        given = self.body(LoginSerializer)
        code = given.pop("code")
        login = auth.authenticate(self.original, **given)
        verified = login is not None and second_factor.verify(
            self.original, login, code, claim_login_code
        )
        # Taking the flag keeps the middleware of django-axes from answering with plain text.
        if vars(self.original).pop("axes_locked_out", False):
            raise Throttled(detail="Too many failed log-ins. Try again later.")
        if problem := vars(self.original).get("login_problem"):
            raise problem
        if login is None:
            raise AuthenticationFailed("The user name or the password is wrong.")
        if not verified:
            raise SecondFactorRequired(second_factor.CODE_REFUSED)
        self.context.principal = Identity.of_login(login).actor
        auth.login(self.original, login)
        return self.get(request)

    @extend_schema(responses={204: None})
    def delete(self, request: Request) -> Response:
        """Log out."""
        auth.logout(self.original)
        return Response(status=204)
