"""Buckets. Their settings are parts, so that one may name a bucket that is declared later."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from rest_framework import serializers

from buckets import control, directory, models
from objstore_api.rest.serializers import Shape, validated
from objstore_core.base.config import config
from objstore_core.base.errors import BucketAlreadyExists, InvalidArgument
from objstore_core.base.names import check_bucket_name
from objstore_core.tenants import accounts
from objstore_site.declarations.fields import ShortForm
from objstore_site.declarations.history import ACTOR
from objstore_site.declarations.kinds.bucket_settings import SETTINGS
from objstore_site.declarations.kinds.standbys import Standby
from objstore_site.declarations.resource import Resource, Skipped
from objstore_site.declarations.source import Json

# The settings that consist of a bucket's document of the same name.
_DOCUMENTS = {
    "audit", "cors", "encryption", "iceberg", "intelligent_tiering", "lifecycle",
    "logging", "object_lock", "ownership", "policy", "public_access", "replication", "website",
}  # fmt: skip


class BucketEntry(Shape):
    cell = serializers.CharField(required=False, help_text="The only cell that may create it.")
    standby = serializers.CharField(required=False, help_text="The cell that keeps a copy.")

    def get_fields(self) -> Json:
        return super().get_fields() | {one.section: one.entry_field() for one in SETTINGS}


class Bucket(Resource):
    section, noun, shape = "buckets", "bucket", BucketEntry
    _is_new = False

    @classmethod
    def names(cls, tenant: str) -> Iterable[str]:
        return directory.at_home().filter(tenant__name=tenant).values_list("name", flat=True)

    def parse(self, given: Any) -> None:
        check_bucket_name(self.name)
        checked = validated(self.shape, given)
        # The REST resources validate again, and take what the file says rather than parsed rules.
        parsed = ("cell", "standby", "versioning", "object_lock", "iceberg")
        self.wanted = given | {name: checked[name] for name in parsed if name in given}
        if self.wanted.get("object_lock", {}).get("enabled"):
            self.wanted.setdefault("versioning", ShortForm(enabled=True))

    def parts(self) -> Iterator[Resource]:
        for kind in SETTINGS:
            if kind.section in self.wanted:
                location, wanted = (*self.location, kind.section), self.wanted[kind.section]
                yield kind(self.context, self.tenant, self.name, location, wanted)
        if cell := self.wanted.get("standby"):
            location = (*self.location, "standby")
            yield Standby(self.context, self.tenant, self.name, location, {"standby": cell})

    def read(self) -> Json | None:
        own = directory.at_home().filter(name=self.name).first()
        found = own or directory.listed().filter(name=self.name).first()
        if found is None:
            return None
        if found.tenant.name != self.tenant:
            raise BucketAlreadyExists(f"The bucket belongs to the tenant {found.tenant.name}.")
        if isinstance(found, models.NamespaceEntry):
            raise Skipped(f"The bucket is in the cell {found.cell}. Apply the file there.")
        return {}

    def is_satisfied(self, current: Json) -> bool:
        return True

    def write(self, current: Json | None) -> None:
        if cell := self.wanted.get("cell"):
            if (here := self.context.here) is None:
                raise InvalidArgument("This store belongs to no namespace.", field="cell")
            if here.find(cell).name != here.cell:
                raise Skipped(f"The cell {cell} creates this bucket. Apply the file there.")
        owner, region = accounts.find_tenant(self.tenant), config().s3.region
        control.create(owner.id, self.name, region=region, actor=ACTOR, claims_name=False)
        self._is_new = True

    def undeclared(self) -> list[str]:
        if self.read() is None:
            return []
        # Reading a setting takes a REST call, which a missing document makes needless.
        rows = models.BucketDocument.objects.filter(bucket__name=self.name)
        absent = _DOCUMENTS - set(rows.values_list("kind", flat=True))
        kinds = [one for one in (*SETTINGS, Standby) if one.section not in (*self.wanted, *absent)]
        return [one.section for one in kinds if one(self.context, self.tenant, self.name).export()]

    def before_commit(self) -> None:
        if self._is_new and (namespace := directory.joined()) is not None:
            namespace.bucket_created(models.Bucket.objects.get(name=self.name))

    def export(self) -> Json:
        settings = (kind(self.context, self.tenant, self.name) for kind in SETTINGS)
        standby = Standby(self.context, self.tenant, self.name).export()
        return {one.section: value for one in settings if (value := one.export())} | standby
