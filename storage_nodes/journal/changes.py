"""Committed changes as consumers of the feed see them (docs/formats/journal.md)."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal
from uuid import UUID

from objstore_core.base.request_context import RequestContext
from storage_nodes.journal import registry
from storage_nodes.journal.format import Place


@dataclass(frozen=True, slots=True)
class Change:
    """Any change. Internal writes and those of release 0.1.0 have no `context`."""

    position: Place
    kind: str
    at: datetime
    context: RequestContext | None
    body: dict[str, Any]


@dataclass(frozen=True, slots=True)
class ObjectChange(Change):
    """A change of a version or a multipart upload; `seq` orders those of one key."""

    bucket_id: UUID
    key: str
    seq: int

    @property
    def version_id(self) -> UUID | None:
        """The version's row id, even for a null version; None for an unfinished upload."""
        return None if self.kind in ("upload", "part", "abort") else UUID(self.body["id"])


@dataclass(frozen=True, slots=True)
class RowChange(Change):
    """A change of a journaled row; `row` is its new state, or its last one if it was deleted."""

    table: str
    operation: Literal["insert", "update", "delete"]
    row: dict[str, Any]


def parse(position: Place, entry: dict[str, Any]) -> Change:
    """A row of `change`, given as JSON."""
    kind = entry["kind"]
    body = registry.without_secrets(kind, entry["body"])
    if kind == "put":  # what `put_change_body` leaves out
        omitted = {"bucket_id": entry["bucket"], "key": entry["key"], "acl": None, "owner_id": None}
        body = omitted | body
    context = RequestContext(*entry["context"]) if entry["context"] else None
    common = (position, kind, datetime.fromisoformat(entry["at"]), context, body)
    if kind in registry.OBJECT_KINDS:
        return ObjectChange(*common, UUID(entry["bucket"]), entry["key"], entry["seq"])
    if kind in registry.ROW_KINDS:
        return RowChange(*common, body["table"], body["operation"], body["row"])
    return Change(*common)
