"""The audit log."""

from __future__ import annotations

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from objstore_api.rest.pagination import (
    PageQuery,
    filtered,
    page_of,
    paginate,
)
from objstore_api.rest.router import route
from objstore_api.rest.views import ApiView
from objstore_core.tenants.models import Audit


class AuditEntrySerializer(serializers.ModelSerializer[Audit]):
    class Meta:
        model = Audit
        fields = ("id", "at", "actor", "action", "subject", "detail")


class AuditQuery(PageQuery):
    actor = serializers.CharField(required=False)
    action = serializers.CharField(required=False, help_text="A prefix, such as `bucket.`.")
    subject = serializers.CharField(required=False)
    since = serializers.DateTimeField(required=False)
    until = serializers.DateTimeField(required=False)


@route("audit")
class AuditListView(ApiView):
    @extend_schema(
        summary="List the audit log",
        parameters=[AuditQuery],
        responses=page_of(AuditEntrySerializer),
    )
    def get(self, request: Request) -> Response:
        """Management actions from every API, newest first."""
        query = self.query(AuditQuery)
        rows = filtered(
            Audit.objects.all(),
            query,
            actor="actor",
            action="action__startswith",
            subject="subject",
            since="at__gte",
            until="at__lt",
        )
        return paginate(rows, AuditEntrySerializer, query, "-id")
