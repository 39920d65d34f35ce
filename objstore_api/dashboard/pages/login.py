"""Logging in and out. The Django admin uses the same form."""

from __future__ import annotations

from typing import Any

from django import forms
from django.conf import settings
from django.contrib.admin.forms import AdminAuthenticationForm
from django.contrib.auth import logout, views
from django.contrib.auth.forms import AuthenticationForm
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.views import View

from buckets.directory import claim_login_code
from objstore_api.dashboard.router import page
from objstore_core.tenants import second_factor
from objstore_core.tenants.iam import linked_logins
from objstore_core.tenants.iam.external import IdentitySource


def code_field(**options: Any) -> forms.CharField:
    widget = forms.TextInput({"autocomplete": "one-time-code", "spellcheck": "false"})
    return forms.CharField(label="Authentication code", max_length=64, widget=widget, **options)


class LoginForm(AuthenticationForm):
    code = code_field(required=False, help_text="Only if you use two-factor authentication.")

    def clean(self) -> dict[str, Any]:
        given = super().clean()
        login = self.user_cache
        if login and not second_factor.verify(
            self.request, login, given.get("code", ""), claim_login_code
        ):
            raise forms.ValidationError(second_factor.CODE_REFUSED)
        return given

    def get_invalid_login_error(self) -> forms.ValidationError:
        problem = getattr(self.request, "login_problem", None)
        return (
            forms.ValidationError(problem.message) if problem else super().get_invalid_login_error()
        )


class AdminLoginForm(LoginForm, AdminAuthenticationForm):
    """Also requires a staff user."""


@page("login/", "login")
class LoginView(views.LoginView):
    form_class = LoginForm
    template_name = "dashboard/login.html"
    next_page = "/ui/"
    extra_context = {
        "has_oidc": linked_logins.is_enabled,
        "issuers": lambda: IdentitySource.objects.filter(kind="oidc", enabled=True).order_by(
            "name"
        ),
    }

    def form_invalid(self, form: AuthenticationForm) -> HttpResponse:
        # Taking the flag keeps the middleware of django-axes from answering with plain text.
        if not vars(self.request).pop("axes_locked_out", False):
            return super().form_invalid(form)
        form.errors.clear()
        form.add_error(None, settings.AXES_COOLOFF_MESSAGE)
        return self.render_to_response(self.get_context_data(form=form), status=429)


@page("logout/", "logout")
class LogoutView(View):
    def post(self, request: HttpRequest) -> HttpResponse:
        logout(request)
        return HttpResponseRedirect(settings.LOGIN_URL)
