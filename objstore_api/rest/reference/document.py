"""Builds the OpenAPI document on first use, and serves it from memory after that."""

# mypy: allow-untyped-calls

from __future__ import annotations

import json
import threading
from functools import cache
from typing import Any

from django.http import HttpResponse
from drf_spectacular.generators import SchemaGenerator
from drf_spectacular.renderers import OpenApiJsonRenderer, OpenApiYamlRenderer
from drf_spectacular.utils import extend_schema
from drf_spectacular.views import SpectacularAPIView, SpectacularSwaggerSplitView
from rest_framework.request import Request

from objstore_api.rest.reference.example_builder import Json, add_examples
from objstore_api.rest.reference.sections import SECTIONS
from objstore_api.rest.router import ROUTES

_INTRODUCTION = """\
Manage buckets, objects, access and the cluster with JSON over HTTP.

Send `Authorization: Bearer TOKEN` with each request. `objstore token create` makes a token, and
`api_token` in `credentials.json` is an operator's. If you are logged in to the console,
**Try it out** uses your session and acts on this store's real data.

Lists return `results` and `next_cursor`. Pass `next_cursor` as `cursor` until it is null.
Errors are `application/problem+json`, and an unknown field is an error.
"""
# Concurrent first requests wait for one build.
_building = threading.Lock()


@cache
def openapi_document() -> Json:
    """The document of all routes. It is shared, so callers must not change it."""
    generator = SchemaGenerator(patterns=[route.canonical() for route in ROUTES])
    document: Json = generator.get_schema(public=True)
    document["info"]["description"] = _INTRODUCTION
    document["tags"] = [{"name": one.name, "description": one.description} for one in SECTIONS]
    add_examples(document)
    return document


@cache
def _rendered(file_format: str) -> bytes:
    renderer = OpenApiJsonRenderer() if file_format == "json" else OpenApiYamlRenderer()
    return bytes(renderer.render(openapi_document(), renderer_context={}))


class DocumentView(SpectacularAPIView):
    """The OpenAPI document in YAML or JSON, chosen by `Accept` or `?format=`."""

    @extend_schema(exclude=True)
    def get(self, request: Request, *args: Any, **kwargs: Any) -> HttpResponse:
        """Answer with the cached bytes, which are the same for every caller."""
        renderer = request.accepted_renderer
        with _building:
            body = _rendered(renderer.format)
        charset = f"; charset={renderer.charset}" if renderer.charset else ""
        headers = {
            "Content-Disposition": f'inline; filename="objstore REST API.{renderer.format}"',
            "Cache-Control": "no-cache",
        }
        return HttpResponse(body, content_type=renderer.media_type + charset, headers=headers)


class ReferenceView(SpectacularSwaggerSplitView):
    """Swagger UI for the document."""

    @extend_schema(exclude=True)
    def get(self, request: Request, *args: Any, **kwargs: Any) -> Any:
        """Start with all sections closed, so that the page is a table of contents."""
        response = super().get(request, *args, **kwargs)
        options = {"deepLinking": True, "docExpansion": "none", "defaultModelsExpandDepth": 0}
        response.data["settings"] = json.dumps(options)
        return response
