"""`POST /graphql`, with the REST API's authentication."""

from __future__ import annotations

import json
from collections.abc import Sequence
from importlib import import_module
from typing import Any, ClassVar

from django.http import HttpResponseRedirect
from rest_framework import serializers
from rest_framework.exceptions import MethodNotAllowed
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest import problems
from objstore_api.rest.in_process import Api
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView

EXPLORER = "/ui/graphql/"


class GraphqlRequest(Shape):
    query = Text()
    variables = serializers.DictField(required=False, allow_null=True)
    operationName = serializers.CharField(required=False, allow_null=True, allow_blank=True)
    # Clients send their own name here, for example.
    extensions = serializers.DictField(required=False, allow_null=True)


class GraphqlView(ApiView):
    role: ClassVar[str | None] = None
    http_method_names: Sequence[str] = ("post",)

    def dispatch(self, request: Any, *args: Any, **kwargs: Any) -> Any:
        if request.method == "GET" and "text/html" in request.headers.get("Accept", ""):
            return HttpResponseRedirect(EXPLORER)
        return super().dispatch(request, *args, **kwargs)

    def post(self, request: Request) -> Response:
        given = self.body(GraphqlRequest)
        # On first use, so that a console without GraphQL clients never loads the library.
        execution = import_module("objstore_api.graphql.execution")
        api = Api(
            request._request, self.identity, self.chosen_tenant, "graphql", self.context.request_id
        )
        result = execution.run(
            api, given["query"], given.get("variables") or {}, given.get("operationName") or None
        )
        return Response(result, status=200 if "data" in result else 400)

    def handle_exception(self, exc: Exception) -> Any:
        """REST's status and headers, with the body that GraphQL clients expect."""
        if isinstance(exc, MethodNotAllowed):
            exc = MethodNotAllowed("", f"Send queries with POST, or open {EXPLORER} in a browser.")
        refusal = problems.response_for(exc)
        problem = json.loads(refusal.content)
        extensions = {"code": problem["code"], "status": problem["status"]}
        headers = {name: value for name, value in refusal.items() if name != "Content-Type"}
        errors = [{"message": problem["detail"], "extensions": extensions}]
        return Response({"errors": errors}, status=refusal.status_code, headers=headers)
