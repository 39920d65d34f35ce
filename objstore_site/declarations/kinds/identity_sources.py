"""Directories and issuers, and their mappings."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from typing import Any

from rest_framework import serializers

from objstore_api.rest.resources import identity_sources as rest
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.iam.external import IdentitySource
from objstore_core.tenants.models import Role
from objstore_features.identity import mappings, options, sources
from objstore_site.declarations.history import ACTOR
from objstore_site.declarations.resource import Resource
from objstore_site.declarations.source import Json

_MAPPED = {"groups": "group", "users": "user"}


class MappingEntry(rest.IdentityMappingChangeSerializer):
    tenant = serializers.CharField(required=False)


class SourceEntry(rest.IdentitySourceChangeSerializer):
    kind = serializers.ChoiceField(IdentitySource.Kind.values)
    groups = serializers.DictField(child=MappingEntry(), required=False, help_text="Mappings.")
    users = serializers.DictField(child=MappingEntry(), required=False, help_text="Mappings.")


class Source(Resource):
    section, noun, shape, is_identity = "identity_sources", "identity source", SourceEntry, True

    @classmethod
    def names(cls, tenant: str) -> Iterable[str]:
        return IdentitySource.objects.values_list("name", flat=True)

    def parse(self, given: Any) -> None:
        super().parse(given)
        self._mapped = {section: self.wanted.pop(section, {}) for section in _MAPPED}
        draft = IdentitySource(kind=self.wanted["kind"])
        for section, entries in self._mapped.items():
            counts = Counter(mappings.normalize(draft, subject) for subject in entries)
            for subject in (one for one in counts if counts[one] > 1):
                raise InvalidArgument(f"{subject} is declared twice.", field=section)

    def parts(self) -> Iterator[Resource]:
        for section, kind in _MAPPED.items():
            for subject, wanted in self._mapped[section].items():
                location = (*self.location, section, subject)
                yield Mapping(
                    self.context, "", subject, location, wanted, source=self.name, kind=kind
                )

    def read(self) -> Json | None:
        row = IdentitySource.objects.filter(name=self.name).first()
        if row is None:
            return None
        return {"kind": row.kind, "secret": sources.secret_of(row)} | sources.settings_of(row)

    def write(self, current: Json | None) -> None:
        changes = self.differing(current)
        for name in ("user_bases", "group_bases"):
            _refuse_split_dn(name, changes.get(name, []))
        if current is None:
            sources.create(ACTOR, self.name, **changes)
            return
        if "kind" in changes:
            raise InvalidArgument(f"It is an {current['kind']} source.", field="kind")
        if changes.get("enabled"):
            self.withhold(changes, "enabled", "The source stays disabled.")
        sources.update(ACTOR, self.name, **changes)

    def defaults(self) -> Json:
        fields = asdict(options.KINDS[self.wanted["kind"]]()) | {"enabled": True}
        return {name: list(one) if isinstance(one, tuple) else one for name, one in fields.items()}

    def undeclared_parts(self) -> Iterator[Resource]:
        draft = IdentitySource(kind=self.wanted["kind"])
        for section, kind in _MAPPED.items():
            declared = [mappings.normalize(draft, subject) for subject in self._mapped[section]]
            stored = mappings.listing().filter(source__name=self.name, kind=kind)
            for mapping in stored.exclude(subject__in=declared):
                yield Mapping(self.context, "", mapping.subject, source=self.name, kind=kind)

    def export(self) -> Json:
        entry = {name: value for name, value in (self.read() or {}).items() if name != "secret"}
        for mapping in mappings.listing().filter(source__name=self.name):
            entry.setdefault(f"{mapping.kind}s", {})[mapping.subject] = _fields(mapping)
        return entry


@dataclass(kw_only=True)
class Mapping(Resource):
    is_identity = True
    source: str
    kind: str

    @property
    def label(self) -> str:
        return f"mapping {self.source}/{self.kind} {self.name}"

    def read(self) -> Json | None:
        mapping = mappings.lookup(sources.find(self.source), self.kind, self.name)
        return None if mapping is None else _fields(mapping)

    def write(self, current: Json | None) -> None:
        mappings.put(ACTOR, sources.find(self.source), self.kind, self.name, **self.wanted)

    def defaults(self) -> Json:
        owner = sources.find(self.source).tenant
        return {
            "role": Role.TENANT_USER,
            "tenant": owner.name if owner else config().cluster.tenant,
        }


def _refuse_split_dn(field: str, bases: list[str]) -> None:
    """YAML reads `[ou=people,dc=org]` as two items, and each is a valid DN."""
    pieces = [one.lower() for one in bases if "," not in one]
    if len(pieces) > 1 and any(one.startswith(("ou=", "cn=", "dc=")) for one in pieces):
        raise InvalidArgument("A DN was split at its commas. Put it in quotes.", field=field)


def _fields(mapping: Any) -> Json:
    shown = mappings.describe(mapping)
    return {name: shown[name] for name in ("tenant", "policies", "role")}
