"""The URL patterns of the REST API, its OpenAPI document and its browsable reference."""

from __future__ import annotations

from importlib import import_module
from pkgutil import iter_modules

from django.http import HttpRequest, HttpResponse
from django.urls import path, re_path
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.gzip import gzip_page
from django.views.decorators.http import conditional_page
from django.views.generic import RedirectView

from objstore_api.rest import resources
from objstore_api.rest.problems import problem
from objstore_api.rest.reference.document import DocumentView, ReferenceView
from objstore_api.rest.router import PREFIX, ROUTES

for _module in iter_modules(resources.__path__, f"{resources.__name__}."):
    import_module(_module.name)


@csrf_exempt
def _not_found(request: HttpRequest) -> HttpResponse:
    return problem(404, "NoSuchRoute", f"There is no such route. See /{PREFIX}docs/.")


documented = [route.canonical() for route in ROUTES]
_schema = gzip_page(conditional_page(DocumentView.as_view()))

urlpatterns = [
    *documented,
    *(variant for route in ROUTES for variant in route.variants()),
    path(PREFIX, RedirectView.as_view(pattern_name="api_docs")),
    path(f"{PREFIX}schema/", _schema, name="schema"),
    path(f"{PREFIX}schema", _schema),
    path(f"{PREFIX}docs/", ReferenceView.as_view(), name="api_docs"),
    path(f"{PREFIX}docs", RedirectView.as_view(pattern_name="api_docs")),
    re_path(r"^(?:api|buckets)/", _not_found),
]
