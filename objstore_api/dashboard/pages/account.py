"""The user's own password and second factor."""

from __future__ import annotations

from typing import Any, cast
from urllib.parse import quote

import django_otp
import segno
from django import forms
from django.contrib import auth
from django.contrib.auth.models import User
from django.contrib.auth.password_validation import validate_password
from django.db import transaction
from django.http import HttpRequest, HttpResponse, QueryDict
from django.http.response import HttpResponseBase
from django.views import View

from buckets.directory import claim_login_code
from objstore_api.dashboard.pages import oidc
from objstore_api.dashboard.pages.login import code_field
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView, errors_into
from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_core.tenants import key_logins, second_factor
from objstore_core.tenants.iam import external
from objstore_core.tenants.models import AccountUser, Role, SecondFactor

_PENDING_KEY = "pending_totp_key"


def password_field(label: str, kind: str = "new-password", **options: Any) -> forms.CharField:
    widget = forms.PasswordInput({"autocomplete": kind})
    return forms.CharField(label=label, strip=False, max_length=1024, widget=widget, **options)


class PasswordForm(forms.Form):
    password = password_field("Current password", "current-password")
    new = password_field(
        "New password", validators=[validate_password], help_text="At least 8 characters."
    )
    again = password_field("Repeat the new password")

    def clean_again(self) -> None:
        if self.cleaned_data["again"] != self.data.get("new"):
            raise forms.ValidationError("The passwords differ.")


class FactorForm(forms.Form):
    password = password_field("Your password", "current-password")
    code = code_field()


class _OwnLoginView(PageView):
    role = Role.TENANT_USER
    section = "account"

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
        if (
            request.user.is_staff
            and not request.user.is_superuser
            and not hasattr(request.user, "account")
        ):
            # Users of the Django admin alone have no role, but need a second factor too.
            return View.dispatch(self, request, *args, **kwargs)
        return super().dispatch(request, *args, **kwargs)

    @property
    def actor(self) -> str:
        return f"console:{self.login}"

    @property
    def login(self) -> User:
        return cast(User, self.request.user)

    @property
    def device(self) -> SecondFactor | None:
        found: SecondFactor | None = SecondFactor.objects.filter(user=self.login).first()
        return found

    def require_password(self, password: str) -> None:
        """Wrong guesses count towards the lockout."""
        if (
            auth.authenticate(self.request, username=str(self.login), password=password)
            != self.login
        ):
            raise AccessDenied("The password is wrong.")


@page("account/", "account")
class AccountView(_OwnLoginView):
    @property
    def is_key_login(self) -> bool:
        return hasattr(self.login, "account") and key_logins.is_key_login(self.login.account)

    def get(self, request: HttpRequest, form: PasswordForm | None = None) -> HttpResponse:
        context = {"title": "Account", "form": form or PasswordForm(), "device": self.device}
        return self.render(
            "dashboard/account/account.html", {**context, "is_key_login": self.is_key_login}
        )

    def post(self, request: HttpRequest) -> HttpResponse:
        if self.is_key_login:
            raise AccessDenied(
                "Your password is your secret key. Change it with `mc admin user add`."
            )
        form = PasswordForm(request.POST)
        if form.is_valid():
            with errors_into(form):
                self.require_password(form.cleaned_data["password"])
                external.require_local(
                    AccountUser.objects.filter(console_accounts__login=self.login).first()
                )
                self.login.set_password(form.cleaned_data["new"])
                with transaction.atomic():
                    self.login.save(update_fields=["password"])
                    second_factor.audit_login(self.actor, "console_account.password", self.login)
                auth.update_session_auth_hash(request, self.login)
                return self.done("Your password is changed, and your other sessions have ended.")
        return self.get(request, form)


@page("account/two-factor/", "two_factor")
class TwoFactorView(_OwnLoginView):
    def get(self, request: HttpRequest, form: FactorForm | None = None) -> HttpResponse:
        form = form or self._form()
        if self.device:
            return self._page(form=form)
        key = second_factor.setup_key(self.login, self._pending_key())
        url = f"otpauth://totp/objstore:{quote(str(self.login))}?secret={key}&issuer=objstore"
        image = segno.make_qr(url).svg_data_uri(scale=4, light="white")
        return self._page(
            form=form, key=key, image=image, is_required=second_factor.is_required(self.login)
        )

    def post(self, request: HttpRequest) -> HttpResponse:
        form = self._form(request.POST)
        if form.is_valid():
            with errors_into(form):
                if "password" in form.fields:
                    self.require_password(form.cleaned_data["password"])
                return self._change(request.POST.get("do"), form.cleaned_data["code"])
        return self.get(request, form)

    def _form(self, data: QueryDict | None = None) -> FactorForm:
        """A recent OIDC log-in stands in for the password, which such a user may not have."""
        form = FactorForm(data)
        if oidc.is_recent_login(self.request):
            del form.fields["password"]
        elif oidc.is_from_issuer(self.request):
            form.fields["password"].help_text = "If you have none, log out and log in again."
        return form

    def _change(self, action: str | None, code: str) -> HttpResponse:
        actor = self.actor
        if action == "enable":
            device, codes = second_factor.enable(self.login, self._pending_key(), code, actor)
            del self.request.session[_PENDING_KEY]
            self.request.session.cycle_key()
            django_otp.login(self.request, device)
            return self._page(codes=codes)
        if action not in ("renew", "disable"):
            raise InvalidArgument("Unknown action.")
        if not second_factor.verify(self.request, self.login, code, claim_login_code):
            raise AccessDenied(second_factor.CODE_REFUSED)
        if action == "renew":
            return self._page(codes=second_factor.renew_recovery_codes(self.login, actor))
        second_factor.disable(self.login, actor)
        return self.done("Two-factor authentication is off.", "/ui/account/")

    def _pending_key(self) -> bytes:
        if _PENDING_KEY not in self.request.session:
            self.request.session[_PENDING_KEY] = second_factor.new_key(self.login).hex()
        return bytes.fromhex(self.request.session[_PENDING_KEY])

    def _page(self, **context: Any) -> HttpResponse:
        context["title"] = "Two-factor authentication"
        return self.render("dashboard/account/two_factor.html", context)
