"""The base class of dashboard pages."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from http import HTTPStatus
from typing import Any, ClassVar

from django.contrib import messages
from django.contrib.auth.views import redirect_to_login
from django.core.exceptions import ObjectDoesNotExist
from django.db import DataError
from django.forms import BaseForm
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.http.response import HttpResponseBase
from django.shortcuts import render
from django.utils import timezone
from django.utils.http import url_has_allowed_host_and_scheme
from django.views import View
from django_htmx.http import HttpResponseClientRedirect
from rest_framework.exceptions import APIException

from objects.access.requester import Requester
from objects.services.reports.capabilities import Capabilities, capabilities
from objects.values.client import ClientInfo
from objstore_api.dashboard import navigation
from objstore_api.dashboard.form_fields import MAX_LISTED_BUCKETS
from objstore_api.dashboard.local_time import UtcApi, zone_of
from objstore_api.rest import problems
from objstore_api.rest.in_process import Api
from objstore_api.rest.views import TLS_VERSION, call
from objstore_core.base.errors import AccessDenied, AccountProblem, StoreError
from objstore_core.tenants.models import Role, Tenant
from objstore_core.tenants.roles import Identity

TENANT_SESSION_KEY = "dashboard_tenant"
EXPECTED_ERRORS = (StoreError, APIException, Http404, ObjectDoesNotExist, DataError)


def describe_error(error: Exception) -> tuple[int, str]:
    """The status and the message that REST would give."""
    response = problems.response_for(error)
    return response.status_code, json.loads(response.content)["detail"]


@contextmanager
def errors_into(form: BaseForm) -> Iterator[None]:
    """Show a refusal on the form, which keeps what the user typed."""
    try:
        yield
    except EXPECTED_ERRORS as error:
        form.add_error(None, describe_error(error)[1])


class PageView(View):
    """Requires a log-in with `role`. Handlers end with `self.render` or `self.done`.

    An error in a POST becomes a message on the page it came from; otherwise, an error page.
    """

    role: ClassVar[str] = Role.OPERATOR
    # The highlighted navigation entry.
    section: ClassVar[str] = ""
    identity: Identity

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
        if not request.user.is_authenticated:
            target = self.referrer if self.is_htmx or request.method != "GET" else None
            return self.redirect(redirect_to_login(target or request.get_full_path()).url)
        try:
            self.identity = Identity.of_login(request.user)
            self.identity.require(self.role)
            with timezone.override(zone_of(request)):
                return super().dispatch(request, *args, **kwargs)
        except EXPECTED_ERRORS as error:
            return self.handle_error(error)

    def handle_error(self, error: Exception) -> HttpResponse:
        if self.is_htmx:
            return problems.response_for(error)
        status, detail = describe_error(error)
        if self.request.method == "POST" and self.referrer:
            messages.error(self.request, detail)
            return self.redirect(self.referrer)
        context = {"title": HTTPStatus(status).phrase, "detail": detail}
        return self.render("dashboard/error.html", context, status=status)

    @cached_property
    def chosen_tenant(self) -> str | None:
        """The tenant that an operator has switched to, if it still exists."""
        name = self.request.session.get(TENANT_SESSION_KEY) if self.identity.is_operator else None
        return name if name and Tenant.objects.filter(name=name).exists() else None

    @cached_property
    def tenant(self) -> Tenant:
        return self.identity.acting_user(self.chosen_tenant).tenant

    @cached_property
    def api(self) -> Api:
        return UtcApi(self.request, self.identity, self.chosen_tenant)

    @cached_property
    def capabilities(self) -> Capabilities:
        """What the user could do, in the bucket that the URL names if it names one."""
        sent, meta = self.request.headers, self.request.META
        client = ClientInfo(
            peer=meta.get("REMOTE_ADDR", ""),
            secure=self.request.is_secure(),
            tls_version=meta.get(TLS_VERSION),
            auth_type="REST-HEADER",
            headers={name: sent[name] for name in ("referer", "user-agent") if name in sent},
        )
        credential = self.identity.credential(self.chosen_tenant)
        who = Requester(credential, client, is_operator=self.identity.is_operator)
        return call(capabilities, who, self.kwargs.get("bucket"))

    @cached_property
    def bucket_names(self) -> list[str]:
        """The first buckets, for a list to pick from. It is empty if listing is denied."""
        try:
            return [
                row["name"] for row in self.api.get("buckets", limit=MAX_LISTED_BUCKETS)["results"]
            ]
        except AccessDenied, AccountProblem:
            return []

    @property
    def is_htmx(self) -> bool:
        return "HX-Request" in self.request.headers

    @property
    def referrer(self) -> str | None:
        url = self.request.headers.get("Referer")
        return url if url_has_allowed_host_and_scheme(url, self.request.get_host()) else None

    @property
    def cursor(self) -> str:
        return self.request.GET.get("cursor", "")

    def render(
        self, template: str, context: dict[str, Any] | None = None, *, status: int = 200
    ) -> HttpResponse:
        shared: dict[str, Any] = {"view": self}
        if hasattr(self, "identity"):
            entries = navigation.main_menu(self.identity.roles, self.section)
            shared |= {"identity": self.identity, "navigation": entries}
            try:
                shared["current_tenant"] = self.tenant.name
            except StoreError:
                # A superuser whose default tenant was deleted can still choose another.
                shared["current_tenant"] = "None"
        return render(self.request, template, shared | (context or {}), status=status)

    def redirect(self, url: str) -> HttpResponse:
        return HttpResponseClientRedirect(url) if self.is_htmx else HttpResponseRedirect(url)

    def done(self, message: str, url: str | None = None) -> HttpResponse:
        """Report a success at `url`, or on the page that the request came from."""
        messages.success(self.request, message)
        return self.redirect(url or self.referrer or self.request.get_full_path())
