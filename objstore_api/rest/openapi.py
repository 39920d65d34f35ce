"""What OpenAPI says about every operation: its id, summary, role, errors and security."""

# mypy: allow-untyped-calls

from __future__ import annotations

import re
from typing import Any

from drf_spectacular.authentication import SessionScheme
from drf_spectacular.extensions import OpenApiAuthenticationExtension
from drf_spectacular.openapi import AutoSchema
from drf_spectacular.utils import OpenApiParameter
from rest_framework import serializers

from objstore_api.rest.problems import MEDIA_TYPE
from objstore_api.rest.reference.sections import section_of
from objstore_api.rest.serializers import Shape

_TENANT = OpenApiParameter(
    "X-Objstore-Tenant",
    location=OpenApiParameter.HEADER,
    description="For operators: act as the root user of this tenant.",
)


class FieldError(Shape):
    field = serializers.CharField()
    detail = serializers.CharField()


class Problem(Shape):
    type = serializers.CharField()
    title = serializers.CharField()
    status = serializers.IntegerField()
    code = serializers.CharField()
    detail = serializers.CharField()
    request_id = serializers.CharField(required=False)
    errors = FieldError(many=True, required=False)  # type: ignore[assignment]


class BearerScheme(OpenApiAuthenticationExtension):
    target_class = "objstore_api.rest.authentication.BearerAuthentication"
    name = "token"

    def get_security_definition(self, auto_schema: AutoSchema) -> dict[str, Any]:
        return {"type": "http", "scheme": "bearer"}


class ConsoleScheme(SessionScheme):
    target_class = "objstore_api.rest.authentication.ConsoleAuthentication"


class Schema(AutoSchema):
    view: Any

    def get_operation_id(self) -> str:
        return f"{self.method.lower()}_{self.view.resource_name()}"

    def get_tags(self) -> list[str]:
        module = type(self.view).__module__.rpartition(".")[2]
        return [section_of(module, self.view.resource_name())]

    def get_summary(self) -> str:
        """The description's first sentence, unless `@extend_schema` gives a summary."""
        sentence = re.split(r"\.(?:\s|$)|\n\n", self.get_description(), maxsplit=1)[0]
        return " ".join(sentence.split())

    def get_description(self) -> str:  # type: ignore[override]
        role = self.view.role_for(self.method)
        return super().get_description() + (f"\n\nLeast role: `{role}`." if role else "")

    def get_override_parameters(self) -> list[Any]:
        return [] if self.view.role else [_TENANT]

    def get_operation(self, *args: Any, **kwargs: Any) -> dict[str, Any] | None:
        operation = super().get_operation(*args, **kwargs)
        if operation is not None:
            content = {MEDIA_TYPE: {"schema": self.resolve_serializer(Problem(), "response").ref}}
            operation["responses"]["default"] = {"description": "An error.", "content": content}
        return operation
