"""The features that are not in the main menu, and the page for an unknown address."""

from __future__ import annotations

from contextlib import suppress

from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard import navigation
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import EXPECTED_ERRORS, PageView
from objstore_core.tenants.models import Role
from objstore_core.tenants.roles import Identity


@page("more/", "more")
class MoreView(PageView):
    role = Role.TENANT_USER
    section = "more"

    def get(self, request: HttpRequest) -> HttpResponse:
        features = [
            (*entry[1:], navigation.OPTIONAL[entry[0]][0])
            for entry in navigation.allowed(self.identity.roles)
            if entry[0] in navigation.OPTIONAL
        ]
        return self.render("dashboard/more.html", {"title": "More", "features": features})


def not_found(request: HttpRequest, exception: Exception) -> HttpResponse:
    """Django's `handler404`."""
    view = PageView()
    view.setup(request)
    if request.user.is_authenticated:
        with suppress(*EXPECTED_ERRORS):
            view.identity = Identity.of_login(request.user)
    return view.render("dashboard/not_found.html", {"title": "Not Found"}, status=404)
