"""The targets of bucket notifications."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict

from rest_framework import serializers

from objstore_api.rest.resources.events import EventTargetChangeSerializer
from objstore_core.base.errors import InvalidArgument
from objstore_features.events import models, targets
from objstore_features.events.senders import Destination
from objstore_site.declarations.resource import Resource
from objstore_site.declarations.source import Json


class EventTargetEntry(EventTargetChangeSerializer):
    kind = serializers.ChoiceField(models.EventTarget.Kind.values, required=False)


class EventTarget(Resource):
    section, noun, shape = "event_targets", "event target", EventTargetEntry

    @classmethod
    def names(cls, tenant: str) -> Iterable[str]:
        return models.EventTarget.objects.values_list("name", flat=True)

    def read(self) -> Json | None:
        row = models.EventTarget.objects.filter(name=self.name).first()
        if row is None:
            return None
        tenant = row.tenant.name if row.tenant else ""
        return {"kind": row.kind, "format": row.format, "tenant": tenant} | targets.settings(row)

    def write(self, current: Json | None) -> None:
        changes = self.differing(current)
        if current is None:
            body = {name: value for name, value in changes.items() if value}
            self.context.api.call("POST", "event-targets", body={"name": self.name, **body})
        elif "kind" in changes:
            message = f"The target is a {current['kind']} target. Give the new one another name."
            raise InvalidArgument(message, field="kind")
        else:
            # A new server gets only the secrets that come with its address.
            changes |= {one: self.wanted[one] for one in targets.SENT_SECRETS if one in self.wanted}
            self.context.api.call("PATCH", "event-targets/*", self.name, body=changes)

    def defaults(self) -> Json:
        return asdict(Destination(url="")) | {"kind": "webhook", "format": "s3"}

    def export(self) -> Json:
        defaults = asdict(Destination(url="")).items()
        return dict(item for item in super().export().items() if item not in defaults)
