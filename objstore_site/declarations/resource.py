"""What every kind of declared resource provides."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, ClassVar

from objstore_api.rest.local_operator import LocalOperator
from objstore_api.rest.serializers import Shape, validated
from objstore_features.namespace import membership
from objstore_site.declarations.history import ACTOR
from objstore_site.declarations.key_history import KeyHistory
from objstore_site.declarations.references import SECRET_FIELDS
from objstore_site.declarations.source import Json, Location


class Skipped(Exception):
    """The resource is valid, but is not applied here. The message says why."""


@dataclass
class Context:
    """What the resources of one run share."""

    reactivate: bool = False
    api: LocalOperator = field(default_factory=lambda: LocalOperator(ACTOR))
    here: membership.Membership | None = field(default_factory=membership.load)
    keys: KeyHistory = field(default_factory=KeyHistory)


@dataclass
class Resource:
    """One entry of a file. `tenant` is empty for a kind that belongs to the whole store."""

    section: ClassVar[str]
    noun: ClassVar[str]
    shape: ClassVar[type[Shape]]
    # In a namespace, only the directory cell can change it.
    is_identity: ClassVar[bool] = False

    context: Context
    tenant: str
    name: str
    location: Location = ()
    wanted: Json = field(default_factory=dict, repr=False)
    # Why some of its fields were not applied.
    withheld: list[str] = field(default_factory=list)

    @classmethod
    def names(cls, tenant: str) -> Iterable[str]:
        """The names of those that exist, for an export."""
        raise NotImplementedError

    def read(self) -> Json | None:
        """Its present fields as a file gives them, or None if it does not exist."""
        raise NotImplementedError

    def write(self, current: Json | None) -> None:
        """Create it, or change it from `current`, in the caller's transaction."""
        raise NotImplementedError

    @property
    def label(self) -> str:
        """Its name in a report, which is unique in the store."""
        return f"{self.noun} {self.name}"

    def parse(self, given: Any) -> None:
        """Validate its entry, without the database."""
        self.wanted = validated(self.shape, given)

    def parts(self) -> Iterator[Resource]:
        """What its entry declares besides. Parts are applied after all entries."""
        return iter(())

    def is_satisfied(self, current: Json) -> bool:
        """Whether writing is certain to change nothing."""
        return not self.differing(current)

    def before_commit(self) -> None:
        """Do what a rollback cannot undo. It is called once the whole file has proved valid."""

    def export(self) -> Json:
        """Its entry, without secrets and empty fields."""
        fields = (self.read() or {}).items()
        return {name: value for name, value in fields if value and name not in SECRET_FIELDS}

    def undeclared(self) -> list[str]:
        """The fields that its entry leaves out, and whose stored value is not the default."""
        defaults, current = self.defaults(), self.read() or {}
        return [
            name
            for name, value in current.items()
            if name not in self.wanted and (value != defaults[name] if name in defaults else value)
        ]

    def undeclared_parts(self) -> Iterator[Resource]:
        """The stored entries within it that its entry leaves out."""
        return iter(())

    def defaults(self) -> Json:
        """What a new one has in the fields that are not simply empty."""
        return {}

    def differing(self, current: Json | None) -> Json:
        """The declared fields that differ from `current`."""
        present = current or {}
        return {name: value for name, value in self.wanted.items() if present.get(name) != value}

    def withhold(self, changes: Json, name: str, reason: str) -> None:
        """Drop a change that would give back access which somebody has taken away."""
        if not self.context.reactivate:
            del changes[name]
            self.withheld.append(f"{reason} `objstore apply --reactivate` overrides that.")
