"""Logging in through the operator's OIDC issuer."""

from __future__ import annotations

import importlib
import json
from datetime import timedelta
from typing import Any

from axes.handlers.proxy import AxesProxyHandler
from django import forms
from django.conf import settings
from django.contrib import auth
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.http.response import HttpResponseBase
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils.http import url_has_allowed_host_and_scheme
from django.views import View

from objstore_api.dashboard.pages.login import code_field
from objstore_api.dashboard.router import page
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied, StoreError
from objstore_core.tenants import second_factor
from objstore_core.tenants.iam import linked_logins
from objstore_core.tenants.models import ConsoleAccount, SecondFactor

# How long the issuer's pages, or typing the second factor, may take.
PENDING_S = 600
# The issuer is asked again after this, so that it can lock a person out.
SESSION_LENGTH = timedelta(hours=8)
_COOKIE = _AWAITING_CODE = "oidc_pending"
_EXPIRED = "The log-in took too long. Try again."


def is_recent_login(request: HttpRequest) -> bool:
    """Whether the session began at the issuer within the last `PENDING_S` seconds."""
    if linked_logins.SESSION_KEY not in request.session:
        return False
    began = request.session.get_expiry_date() - SESSION_LENGTH
    return clock.now() - began < timedelta(seconds=PENDING_S)


class CodeForm(forms.Form):
    code = code_field()


class _OidcView(View):
    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
        if not linked_logins.is_enabled():
            raise Http404
        try:
            return super().dispatch(request, *args, **kwargs)
        except StoreError as error:
            return self.show(error.status, problem=error.message)

    def show(self, status: int, **context: Any) -> HttpResponse:
        return render(self.request, "dashboard/login_oidc.html", context, status=status)

    @property
    def flow(self) -> Any:
        # Consoles without OIDC never load its libraries.
        return importlib.import_module("objstore_core.tenants.iam.oidc_login")

    @property
    def redirect_uri(self) -> str:
        return self.request.build_absolute_uri(config().console.url + reverse("ui:oidc_callback"))

    def account_of(self, subject: str) -> ConsoleAccount:
        account = linked_logins.accounts_of(subject).first()
        if account is None:
            raise AccessDenied(
                f"No console account is linked to {subject}. Ask an administrator to link one."
            )
        return account

    def enter(self, account: ConsoleAccount, target: str) -> HttpResponse:
        self.request.session.flush()
        auth.login(self.request, account.login, "django.contrib.auth.backends.ModelBackend")
        self.request.session[linked_logins.SESSION_KEY] = account.oidc_subject
        self.request.session.set_expiry(clock.now() + SESSION_LENGTH)
        is_local = url_has_allowed_host_and_scheme(target, self.request.get_host())
        return HttpResponseRedirect(target if is_local else "/ui/")


@page("login/oidc/", "oidc_start")
class StartView(_OidcView):
    def get(self, request: HttpRequest) -> HttpResponse:
        url, pending = self.flow.begin(self.redirect_uri)
        response = HttpResponseRedirect(url)
        # A cookie, so that anonymous requests store nothing.
        response.set_signed_cookie(
            _COOKIE,
            json.dumps(pending | {"next": request.GET.get("next", "")[:1000]}),
            max_age=PENDING_S,
            path=request.path,
            secure=request.is_secure() or settings.SESSION_COOKIE_SECURE,
            httponly=True,
            samesite="Lax",
        )
        return response


@page("login/oidc/callback/", "oidc_callback")
class CallbackView(_OidcView):
    def get(self, request: HttpRequest) -> HttpResponse:
        cookie = request.get_signed_cookie(_COOKIE, None, max_age=PENDING_S)
        if cookie is None:
            raise AccessDenied(_EXPIRED)
        pending = json.loads(cookie)
        account = self.account_of(self.flow.finish(self.redirect_uri, pending, request.GET))
        if SecondFactor.objects.filter(user=account.login).exists():
            request.session.flush()
            until = clock.timestamp() + PENDING_S
            request.session[_AWAITING_CODE] = [account.oidc_subject, pending["next"], until]
            response: HttpResponse = redirect("ui:oidc_code")
        else:
            response = self.enter(account, pending["next"])
        response.delete_cookie(_COOKIE, reverse("ui:oidc_start"))
        return response


@page("login/oidc/code/", "oidc_code")
class CodeView(_OidcView):
    def get(self, request: HttpRequest) -> HttpResponse:
        return self.show(200, form=CodeForm())

    def post(self, request: HttpRequest) -> HttpResponse:
        subject, target, until = request.session.get(_AWAITING_CODE, ["", "", 0])
        if clock.timestamp() > until:
            raise AccessDenied(_EXPIRED)
        account, form = self.account_of(subject), CodeForm(request.POST)
        if not AxesProxyHandler.is_allowed(request, {"username": str(account.login)}):
            return self.show(429, problem=settings.AXES_COOLOFF_MESSAGE)
        if not form.is_valid():
            return self.show(200, form=form)
        if second_factor.verify(request, account.login, form.cleaned_data["code"]):
            return self.enter(account, target)
        return self.show(200, form=CodeForm(), problem=second_factor.CODE_REFUSED)
