"""The settings of a bucket. Each is the body of a REST resource below `buckets/NAME/`."""

from __future__ import annotations

import hashlib
import json
from typing import Any, ClassVar

from rest_framework import serializers

from buckets import control
from objstore_api.rest.acls import AclSerializer
from objstore_api.rest.resources import (
    access_tiering,
    audit_trails,
    cdn,
    configuration,
    events,
    iceberg,
    inventory,
    lifecycle,
    limits,
    protection,
    publishing,
    replication,
)
from objstore_api.rest.serializers import Shape, TagsSerializer, Text
from objstore_core.base.errors import NoSuchConfiguration
from objstore_core.tenants.limits import RANGES
from objstore_core.tenants.models import Tenant
from objstore_features.cdn.models import Cdn
from objstore_site.declarations.fields import ShortForm, Switch, writable
from objstore_site.declarations.resource import Resource
from objstore_site.declarations.source import Json


class Setting(Resource):
    """`name` is the bucket's, and `section` the setting's."""

    method: ClassVar[str] = "PUT"
    # What a new bucket has. An export leaves it out.
    default: ClassVar[Json] = {}

    @classmethod
    def entry_field(cls) -> Any:
        """The serializer field of the bucket's entry."""
        return cls.shape(required=False)

    @property
    def label(self) -> str:
        return f"bucket {self.name} {self.section}"

    def read(self) -> Json | None:
        try:
            shown: Json = writable(self.shape(), self._call("GET"))
        except NoSuchConfiguration:
            return None
        return shown

    def is_satisfied(self, current: Json) -> bool:
        return self.wanted == current

    def write(self, current: Json | None) -> None:
        self._call(self.method, self._body(current or {}))

    def export(self) -> Json:
        current = self.read()
        return {} if current is None or current == self.default else current

    def undeclared(self) -> list[str]:
        return super().undeclared() if isinstance(self.wanted, ShortForm) else []

    def _body(self, current: Json) -> Json:
        return self.wanted

    def _call(self, method: str, body: Json | None = None) -> Any:
        route = f"buckets/*/{self.section.replace('_', '-')}"
        return self.context.api.call(method, route, self.name, body=body)


class _Rules(Setting):
    """The services give a rule without an id a random one, which would differ at each run."""

    default: ClassVar[Json] = {"rules": []}

    def _body(self, current: Json) -> Json:
        rules = [rule | {"id": rule.get("id") or _digest(rule)} for rule in self.wanted["rules"]]
        return self.wanted | {"rules": rules}


class _Switched(Setting):
    """`true` or `false` alone keeps the other fields, such as a default retention."""

    default: ClassVar[Json] = {"enabled": False}

    @classmethod
    def entry_field(cls) -> Any:
        return Switch(cls.shape())

    def is_satisfied(self, current: Json) -> bool:
        return self._body(current) == current

    def _body(self, current: Json) -> Json:
        return current | self.wanted if isinstance(self.wanted, ShortForm) else self.wanted


class _Tags(Setting):
    @classmethod
    def entry_field(cls) -> Any:
        return serializers.DictField(child=Text(allow_blank=True), required=False)

    def read(self) -> Json | None:
        shown = super().read()
        return shown and shown["tags"]

    def _body(self, current: Json) -> Json:
        return {"tags": self.wanted}


class _Acl(Setting):
    """Shown with names, because canonical ids mean nothing in another store."""

    default: ClassVar[Json] = {"canned": "private"}

    def read(self) -> Json | None:
        stored = control.get(self.name).configuration
        if stored.container_acl:
            return None  # Swift's ACL grants more, until an S3 ACL replaces it
        if stored.acl.canned:
            return {"canned": stored.acl.canned}
        grants = (super().read() or {}).get("grants", [])
        for grant in grants:
            if tenant := Tenant.objects.filter(canonical_id=grant["grantee"]).first():
                grant.update(type="tenant", grantee=tenant.name)
        return {"grants": grants}


class _Storage(Setting):
    default: ClassVar[Json] = {"storage_policy": control.FOLLOW_DEFAULT, "ack": "fast"}

    def read(self) -> Json | None:
        shown = super().read() or {}
        if shown.pop("follows_default"):
            shown["storage_policy"] = control.FOLLOW_DEFAULT
        return shown

    def _body(self, current: Json) -> Json:
        return self.default | self.wanted


class _Limits(Setting):
    method = "PATCH"

    def _body(self, current: Json) -> Json:
        return dict.fromkeys(RANGES) | self.wanted


class _Cdn(Setting):
    def read(self) -> Json | None:
        shown = super().read()
        return shown and {name: value for name, value in shown.items() if name != "url"}

    def undeclared(self) -> list[str]:
        return ["host"] if not self._body({})["host"] and self.read() else []

    def _body(self, current: Json) -> Json:
        """Without a host, the service keeps the stored one. Only a CDN's domain gives a default."""
        network = Cdn.objects.filter(name=self.wanted["cdn"]).first()
        default = f"{self.name}.{network.domain}" if network and network.domain else ""
        return self.wanted | {"host": self.wanted.get("host") or default}


def _digest(rule: Json) -> str:
    return hashlib.sha256(json.dumps(rule, sort_keys=True).encode()).hexdigest()[:16]


def _setting(name: str, shape: type[Shape], base: type[Setting] = Setting) -> type[Setting]:
    return type(name, (base,), {"section": name, "shape": shape})


# In the order in which they are applied.
SETTINGS = (
    _setting("versioning", configuration.VersioningSerializer, _Switched),
    _setting("object_lock", protection.ObjectLockSerializer, _Switched),
    _setting("storage", configuration.StorageSerializer, _Storage),
    _setting("encryption", protection.EncryptionSerializer),
    _setting("limits", limits.LimitsSerializer, _Limits),
    _setting("tags", TagsSerializer, _Tags),
    _setting("acl", AclSerializer, _Acl),
    _setting("policy", configuration.PolicySerializer),
    _setting("ownership", configuration.OwnershipSerializer),
    _setting("public_access", configuration.PublicAccessSerializer),
    _setting("cors", configuration.CorsSerializer),
    _setting("website", publishing.WebsiteSerializer),
    _setting("cdn", cdn.AttachmentSerializer, _Cdn),
    _setting("lifecycle", lifecycle.LifecycleSerializer, _Rules),
    _setting("iceberg", iceberg.IcebergSerializer, _Switched),
    _setting("intelligent_tiering", access_tiering.ArchiveRulesSerializer),
    _setting("notifications", events.NotificationsSerializer, _Rules),
    _setting("logging", publishing.LoggingSerializer),
    _setting("audit", audit_trails.AuditSettingsSerializer),
    _setting("inventory", inventory.InventorySerializer),
    _setting("replication", replication.ReplicationSerializer, _Rules),
)
