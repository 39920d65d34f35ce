"""The console's paths: the dashboard, the Django admin, the REST API and GraphQL."""

from __future__ import annotations

from django.contrib.staticfiles.views import serve as serve_static
from django.urls import include, path, re_path
from django.views.generic import RedirectView

from objstore_api.dashboard.admin_site import iam, identity, tiers  # noqa: F401  they add pages
from objstore_api.dashboard.admin_site.site import site
from objstore_api.dashboard.pages.source_login import CallbackView
from objstore_api.graphql.view import GraphqlView

site.site_header = "objstore"
site.site_title = "objstore"
site.index_title = "Administration"

handler404 = "objstore_api.dashboard.pages.more.not_found"
urlpatterns = [
    path("", RedirectView.as_view(url="/ui/")),
    # Bookmarks of MinIO's console.
    re_path(r"^login/?$", RedirectView.as_view(url="/ui/")),
    re_path(
        r"^browser/(?P<name>[a-z0-9][a-z0-9.-]+)(?:/|$)",
        RedirectView.as_view(url="/ui/buckets/%(name)s/"),
    ),
    re_path(r"^browser/?$", RedirectView.as_view(url="/ui/buckets/")),
    path("ui/", include("objstore_api.dashboard.urls")),
    path("oauth_callback", CallbackView.as_view(), name="oauth_callback"),
    path("admin/", site.urls),
    re_path(r"^graphql/?$", GraphqlView.as_view(), name="graphql"),
    path("", include("objstore_api.rest.urls")),
    # The admin's few style sheets; small enough not to deserve a server of their own.
    re_path(r"^static/(?P<path>.*)$", serve_static, {"insecure": True}),
]
