"""The GraphQL explorer."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView
from objstore_core.tenants.models import Role


@page("graphql/", "graphql")
class GraphqlExplorerView(PageView):
    role = Role.TENANT_USER
    section = "graphql"

    def get(self, request: HttpRequest) -> HttpResponse:
        return self.render("dashboard/graphql.html", {"title": "GraphQL"})
