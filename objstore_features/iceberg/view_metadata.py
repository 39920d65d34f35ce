"""View metadata. PyIceberg has its model, but not its updates. Pure."""

from __future__ import annotations

from typing import Any
from uuid import uuid4

import orjson
from pyiceberg.exceptions import CommitFailedException
from pyiceberg.schema import Schema
from pyiceberg.table.update import RemovePropertiesUpdate, SetPropertiesUpdate
from pyiceberg.view.metadata import ViewMetadata, ViewVersion

from objstore_core.base import clock
from objstore_features.iceberg.files import Json

_LAST_ADDED = -1
_DEFAULT_HISTORY = 10


def create(request: Json, location: str) -> Json:
    """From a `CreateViewRequest`."""
    view = {"view-uuid": str(uuid4()), "format-version": 1, "location": location.rstrip("/")}
    view |= {"schemas": [], "versions": [], "version-log": [], "properties": {}}
    version = request["view-version"] | {"schema-id": _LAST_ADDED}
    updates: list[Json] = [
        {"action": "set-properties", "updates": request.get("properties") or {}},
        {"action": "add-schema", "schema": request["schema"]},
        {"action": "add-view-version", "view-version": version},
        {"action": "set-current-view-version", "view-version-id": _LAST_ADDED},
    ]
    return _apply(view, updates)


def check(stored: Json) -> Json:
    """The metadata in its normal form."""
    view = ViewMetadata.model_validate(stored)
    if view.current_version_id not in {one.version_id for one in view.versions}:
        raise ValueError(f"the view has no version {view.current_version_id}")
    schema_ids = {one.schema_id for one in view.schemas}
    for version in view.versions:
        if version.schema_id not in schema_ids:
            raise ValueError(f"the view has no schema {version.schema_id}")
        dialects = {one.root.dialect.lower() for one in version.representations}
        if not 0 < len(dialects) == len(version.representations):
            raise ValueError("a version needs SQL, and only one text for each dialect")
    return _dump(view)


def update(stored: Json, location: str, requirements: list[Json], updates: list[Json]) -> Json:
    """Views have no log of their files, so `location` is not used."""
    view = check(stored)
    for requirement in requirements:
        if requirement["type"] != "assert-view-uuid":
            raise ValueError(f"unknown requirement {requirement['type']}")
        if requirement["uuid"].lower() != view["view-uuid"].lower():
            raise CommitFailedException("Requirement failed: the view's UUID does not match")
    return _apply(view, updates)


def _apply(view: Json, updates: list[Json]) -> Json:
    schema_id = version_id = _LAST_ADDED
    before = view.get("current-version-id")
    for one in updates:
        match one["action"]:
            case "assign-uuid" if one["uuid"] == view["view-uuid"]:
                pass
            case "upgrade-format-version":
                view["format-version"] = one["format-version"]
            case "set-location":
                view["location"] = one["location"].rstrip("/")
            case "set-properties":
                view["properties"] |= SetPropertiesUpdate.model_validate(one).updates
            case "remove-properties":
                for name in RemovePropertiesUpdate.model_validate(one).removals:
                    view["properties"].pop(name, None)
            case "add-schema":
                schema = _dump(Schema.model_validate(one["schema"]))
                schema_id = _add(view["schemas"], schema, "schema-id", first=0)
            case "add-view-version":
                version = _dump(ViewVersion.model_validate(one["view-version"]))
                if version["schema-id"] == _LAST_ADDED:
                    version["schema-id"] = schema_id
                version_id = _add(view["versions"], version, "version-id", first=1)
            case "set-current-view-version":
                named = one["view-version-id"]
                view["current-version-id"] = version_id if named == _LAST_ADDED else named
            case action:
                raise ValueError(f"this {action} cannot be applied to the view")
    if (current := view["current-version-id"]) != before:
        now_ms = int(clock.timestamp() * 1000)
        view["version-log"].append({"timestamp-ms": now_ms, "version-id": current})
    _trim_history(view)
    return check(view)


def _add(parts: list[Json], new: Json, id_name: str, *, first: int) -> int:
    """The id of an equal part, or else the next one."""
    ignored = {id_name: 0, "timestamp-ms": 0}
    for part in parts:
        if part | ignored == new | ignored:
            return int(part[id_name])
    number: int = max((part[id_name] + 1 for part in parts), default=first)
    parts.append(new | {id_name: number})
    return number


def _trim_history(view: Json) -> None:
    count = max(1, int(view["properties"].get("version.history.num-entries", _DEFAULT_HISTORY)))
    ids = sorted(one["version-id"] for one in view["versions"])
    kept = {view["current-version-id"], *ids[-count:]}
    for name in ("versions", "version-log"):
        view[name] = [one for one in view[name] if one["version-id"] in kept]


def _dump(model: Any) -> Json:
    return dict(orjson.loads(model.model_dump_json()))
