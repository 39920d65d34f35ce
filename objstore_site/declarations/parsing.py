"""From a file's sections to validated resources."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from rest_framework.exceptions import ValidationError

from objstore_core.base.config import config
from objstore_core.base.errors import StoreError
from objstore_site.declarations.kinds.catalogue import KINDS, OF_TENANT
from objstore_site.declarations.kinds.tenants import Tenant
from objstore_site.declarations.problems import Refusal, invalid_file
from objstore_site.declarations.resource import Context, Resource
from objstore_site.declarations.source import Json, Location, Source


def parse(source: Source, context: Context) -> list[Resource]:
    """The resources in the order in which they are applied. `InvalidFile` lists the errors."""
    parser = _Parser(context)
    for name in parser.take_sections(source.content, KINDS, config().cluster.tenant, ()):
        if name != "$schema" and not name.startswith("x-"):
            known = ", ".join(kind.section for kind in KINDS)
            parser.errors[(name,)] = ValidationError(f"Unknown section. There are {known}.")
    if parser.errors:
        raise invalid_file(source, parser.errors)
    entries = sorted(parser.resources.values(), key=lambda one: KINDS.index(type(one)))
    return entries + [part for entry in entries for part in entry.parts()]


class _Parser:
    def __init__(self, context: Context) -> None:
        self._context = context
        self.resources: dict[str, Resource] = {}
        self.errors: dict[Location, Refusal] = {}

    def take_sections(
        self, given: Json, kinds: Sequence[type[Resource]], tenant: str, parent: Location
    ) -> Json:
        """Parse the sections of these kinds, and return the other fields."""
        rest = dict(given)
        for kind in kinds:
            location, owner = (*parent, kind.section), tenant if kind in OF_TENANT else ""
            for name, entry in self._mapping(rest.pop(kind.section, None), location).items():
                self._add(kind(self._context, owner, name, (*location, name)), entry)
        return rest

    def _add(self, resource: Resource, entry: Any) -> None:
        fields = self._mapping(entry, resource.location)
        if isinstance(resource, Tenant):
            fields = self.take_sections(fields, OF_TENANT, resource.name, resource.location)
        try:
            if not resource.name or resource.name != resource.name.strip():
                raise ValidationError("A name cannot be empty, or start or end with a space.")
            if self.resources.setdefault(resource.label, resource) is not resource:
                raise ValidationError(f"The {resource.label} is declared twice.")
            resource.parse(fields)
        except (ValidationError, StoreError) as error:
            self.errors.setdefault(resource.location, error)

    def _mapping(self, value: Any, location: Location) -> Json:
        if isinstance(value, dict):
            return value
        if value is not None:
            self.errors[location] = ValidationError(
                "Expected a mapping, with a line `NAME:` for each item."
            )
        return {}
