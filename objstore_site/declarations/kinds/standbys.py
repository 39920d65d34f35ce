"""A bucket's standby. A file only adds one, because replacing it would delete its copy."""

from __future__ import annotations

from buckets.models import Bucket, NamespaceEntry
from objstore_core.base.errors import CellUnavailable
from objstore_features.namespace import membership, placing
from objstore_features.namespace.mirror import mirrors
from objstore_site.declarations.history import ACTOR
from objstore_site.declarations.resource import Resource, Skipped
from objstore_site.declarations.source import Json


class Standby(Resource):
    """`name` is the bucket's."""

    section = "standby"

    @property
    def label(self) -> str:
        return f"bucket {self.name} standby"

    def read(self) -> Json | None:
        bucket = Bucket.objects.filter(name=self.name).first()
        mirror = mirrors.standby_of(bucket.id) if bucket else None
        return {self.section: mirror.cell} if mirror else None

    def write(self, current: Json | None) -> None:
        here, bucket = membership.require(), Bucket.objects.get(name=self.name)
        cell = here.find(self.wanted[self.section]).name
        if cell == here.cell:
            raise Skipped(f"The cell {cell} is the bucket's home.")
        # After a failover, the former home becomes the standby when it returns.
        entry = NamespaceEntry.objects.filter(id=bucket.id).first()
        if other := (current[self.section] if current else entry and entry.failed_from):
            raise Skipped(
                f"Its other copy is in {other}. Use `objstore bucket set NAME --standby CELL`."
            )
        try:
            placing.change_standby(here, bucket, cell, ACTOR)
        except CellUnavailable as error:
            raise Skipped(error.message) from None
