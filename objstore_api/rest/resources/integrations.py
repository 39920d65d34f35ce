"""The event targets, remotes, storage classes and CDNs that a tenant may use."""

from __future__ import annotations

from django.db.models import Q
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.models import StorageClass
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView
from objstore_core.tenants.models import Role
from objstore_features.cdn import registry
from objstore_features.events import targets
from objstore_features.replication.models import Remote


class UsableIntegrationsSerializer(Shape):
    targets = serializers.ListField(child=Text(), help_text="Event targets.")
    remotes = serializers.ListField(child=Text())
    tiers = serializers.ListField(child=Text(), help_text="Registered storage classes.")
    cdns = serializers.ListField(child=Text())


@route("integrations")
class UsableIntegrationsView(ApiView):
    role = Role.TENANT_ADMIN

    @extend_schema(summary="List a tenant's integrations", responses=UsableIntegrationsSerializer)
    def get(self, request: Request) -> Response:
        """The names that the tenant's bucket settings may use. Only operators see addresses."""
        tenant = self.identity.acting_user(self.chosen_tenant).tenant
        remotes = Remote.objects.filter(Q(tenant=None) | Q(tenant=tenant))
        return Response(
            {
                "targets": sorted(one.name for one in targets.usable_by(tenant.canonical_id)),
                "remotes": sorted(one.name for one in remotes),
                "tiers": sorted(one.name for one in StorageClass.objects.all()),
                "cdns": [one.name for one in registry.usable_by(tenant.id)],
            }
        )
