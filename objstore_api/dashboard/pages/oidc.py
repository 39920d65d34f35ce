"""Logging in through the operator's OIDC issuer."""

from __future__ import annotations

import importlib
import json
from datetime import timedelta
from typing import Any
from urllib.parse import quote, unquote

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

from buckets.directory import claim_login_code
from objstore_api.dashboard.pages.login import code_field
from objstore_api.dashboard.router import page
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied, StoreError
from objstore_core.tenants import login_audit, second_factor
from objstore_core.tenants.iam import linked_logins
from objstore_core.tenants.models import ConsoleAccount, SecondFactor

# How long the issuer's pages, or typing the second factor, may take.
PENDING_S = 600
# The issuer is asked again after this, so that it can lock a person out.
SESSION_LENGTH = timedelta(hours=8)
_COOKIE = _AWAITING_CODE = "oidc_pending"
# In the session of a log-in through an identity source: the console account's id.
_SOURCE_ACCOUNT = "source_account"
_EXPIRED = "The log-in took too long. Try again."


def is_from_issuer(request: HttpRequest) -> bool:
    """Whether the session began with an OIDC log-in."""
    keys = set(request.session.keys())
    return _AWAITING_CODE not in keys and bool(keys & {linked_logins.SESSION_KEY, _SOURCE_ACCOUNT})


def is_recent_login(request: HttpRequest) -> bool:
    """Whether the session began at the issuer within the last `PENDING_S` seconds."""
    if not is_from_issuer(request):
        return False
    began = request.session.get_expiry_date() - SESSION_LENGTH
    return clock.now() - began < timedelta(seconds=PENDING_S)


class CodeForm(forms.Form):
    code = code_field()


class OidcView(View):
    cookie, cookie_path = _COOKIE, "/ui/login/oidc/"

    def is_enabled(self) -> bool:
        return linked_logins.is_enabled()

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
        if not self.is_enabled():
            raise Http404
        try:
            return super().dispatch(request, *args, **kwargs)
        except StoreError as error:
            if error.status < 500:
                address = request.META.get("REMOTE_ADDR", "")
                login_audit.record("oidc", None, None, address, is_accepted=False)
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

    def send_to_issuer(self, url: str, pending: dict[str, str]) -> HttpResponse:
        response = HttpResponseRedirect(url)
        # A cookie, so that anonymous requests store nothing.
        response.set_signed_cookie(
            self.cookie,
            quote(json.dumps(pending | {"next": self.request.GET.get("next", "")[:1000]}), safe=""),
            max_age=PENDING_S,
            path=self.cookie_path,
            secure=self.request.is_secure() or settings.SESSION_COOKIE_SECURE,
            httponly=True,
            samesite="Lax",
        )
        return response

    def pending(self) -> dict[str, str]:
        cookie = self.request.get_signed_cookie(self.cookie, None, max_age=PENDING_S)
        if cookie is None:
            raise AccessDenied(_EXPIRED)
        return dict(json.loads(unquote(cookie)))

    def proceed(self, account: ConsoleAccount, target: str) -> HttpResponse:
        """After the issuer's answer: ask for the second factor, or log in."""
        if SecondFactor.objects.filter(user=account.login).exists():
            session = self.request.session
            session.flush()
            session[_AWAITING_CODE] = [account.oidc_subject, target, clock.timestamp() + PENDING_S]
            if not account.oidc_subject:
                session[_SOURCE_ACCOUNT] = str(account.pk)
            response: HttpResponse = redirect("ui:oidc_code")
        else:
            response = self.enter(account, target)
        response.delete_cookie(self.cookie, self.cookie_path)
        return response

    def enter(self, account: ConsoleAccount, target: str) -> HttpResponse:
        self.request.session.flush()
        auth.login(self.request, account.login, "django.contrib.auth.backends.ModelBackend")
        if account.oidc_subject:
            self.request.session[linked_logins.SESSION_KEY] = account.oidc_subject
        else:
            self.request.session[_SOURCE_ACCOUNT] = str(account.pk)
        self.request.session.set_expiry(clock.now() + SESSION_LENGTH)
        is_local = url_has_allowed_host_and_scheme(target, self.request.get_host())
        return HttpResponseRedirect(target if is_local else "/ui/")


@page("login/oidc/", "oidc_start")
class StartView(OidcView):
    def get(self, request: HttpRequest) -> HttpResponse:
        return self.send_to_issuer(*self.flow.begin(self.redirect_uri))


@page("login/oidc/callback/", "oidc_callback")
class CallbackView(OidcView):
    def get(self, request: HttpRequest) -> HttpResponse:
        pending = self.pending()
        account = self.account_of(self.flow.finish(self.redirect_uri, pending, request.GET))
        return self.proceed(account, pending["next"])


@page("login/oidc/code/", "oidc_code")
class CodeView(OidcView):
    def is_enabled(self) -> bool:
        return super().is_enabled() or _SOURCE_ACCOUNT in self.request.session

    def account_of(self, subject: str) -> ConsoleAccount:
        if subject:
            return super().account_of(subject)
        awaited = self.request.session[_SOURCE_ACCOUNT]
        if account := ConsoleAccount.objects.filter(pk=awaited, login__is_active=True).first():
            return account
        raise AccessDenied(_EXPIRED)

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
        if second_factor.verify(
            request, account.login, form.cleaned_data["code"], claim_login_code
        ):
            return self.enter(account, target)
        return self.show(200, form=CodeForm(), problem=second_factor.CODE_REFUSED)
