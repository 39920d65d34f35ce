"""Tenants and their limits."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from objstore_api.rest.resources.limits import LimitsSerializer
from objstore_api.rest.resources.tenants import TenantChangeSerializer
from objstore_core.tenants import limits, models
from objstore_site.declarations.resource import Resource
from objstore_site.declarations.source import Json


class TenantEntry(TenantChangeSerializer):
    limits = LimitsSerializer(required=False)


class Tenant(Resource):
    section, noun, shape, is_identity = "tenants", "tenant", TenantEntry, True

    @classmethod
    def names(cls, tenant: str) -> Iterable[str]:
        return models.Tenant.objects.values_list("name", flat=True)

    def parse(self, given: Any) -> None:
        super().parse(given)
        if "limits" in self.wanted:
            self.wanted |= dict.fromkeys(limits.RANGES) | self.wanted.pop("limits")

    def defaults(self) -> Json:
        return dict.fromkeys(limits.RANGES) | {"display_name": self.name}

    def read(self) -> Json | None:
        fields = (*TenantChangeSerializer().fields, *limits.RANGES)
        row = models.Tenant.objects.filter(name=self.name).values(*fields).first()
        return None if row is None else dict(row)

    def write(self, current: Json | None) -> None:
        api = self.context.api
        if current is None:
            created = api.call("POST", "tenants", body={"name": self.name})
            # Nobody would ever see the generated secret.
            api.call("DELETE", "access-keys/*", created["access_key"])
        changes = self.differing(current or self.read())
        if changes.get("suspended") is False:
            self.withhold(changes, "suspended", "The tenant stays suspended.")
        if new_limits := _pop_limits(changes):
            api.call("PATCH", "tenants/*/limits", self.name, body=new_limits)
        if changes:
            api.call("PATCH", "tenants/*", self.name, body=changes)

    def export(self) -> Json:
        fields = (self.read() or {}).items()
        entry = {name: value for name, value in fields if value is not None and value is not False}
        own_limits = _pop_limits(entry)
        return entry | {"limits": own_limits} if own_limits else entry


def _pop_limits(fields: Json) -> Json:
    return {name: fields.pop(name) for name in limits.RANGES if name in fields}
