"""Creating, checking and updating the metadata of a view. Pure."""

from __future__ import annotations

from copy import deepcopy
from uuid import uuid4

from objstore_features.iceberg.spec import common_updates, history, schemas, shapes
from objstore_features.iceberg.spec.parts import Parts
from objstore_features.iceberg.spec.requirements import check_view
from objstore_features.iceberg.spec.shapes import LAST_ADDED, Json

_DEFAULT_HISTORY = 10
_HISTORY = "version.history.num-entries"
_MAY_DROP_DIALECT = "replace.drop-dialect.allowed"


def create(request: Json, location: str) -> Json:
    """From a `CreateViewRequest`."""
    view: Json = {"view-uuid": str(uuid4()), "format-version": 1, "properties": {}}
    view |= {"schemas": [], "versions": [], "version-log": []}
    version = shapes.get(request, "view-version", Json) | {"schema-id": LAST_ADDED}
    updates: list[Json] = [
        {"action": "set-location", "location": location},
        {"action": "set-properties", "updates": request.get("properties") or {}},
        {"action": "add-schema", "schema": request["schema"]},
        {"action": "add-view-version", "view-version": version},
        {"action": "set-current-view-version", "view-version-id": LAST_ADDED},
    ]
    return _ViewUpdates(view).apply(updates)


def check(stored: Json) -> Json:
    """The metadata in its normal form."""
    view = shapes.View.check(stored)
    view.setdefault("properties", {})
    if view["current-version-id"] not in {one["version-id"] for one in view["versions"]}:
        raise ValueError(f"the view has no version {view['current-version-id']}")
    schema_ids = {one["schema-id"] for one in view["schemas"]}
    for version in view["versions"]:
        if version["schema-id"] not in schema_ids:
            raise ValueError(f"the view has no schema {version['schema-id']}")
        dialects = _dialects(version)
        if not version["representations"] or len(set(dialects)) < len(dialects):
            raise ValueError("a version needs a representation, and only one for each dialect")
    return view


def update(stored: Json, location: str, requirements: list[Json], updates: list[Json]) -> Json:
    """Views have no log of their files, so `location` is not used."""
    base = check(stored)
    for requirement in requirements:
        check_view(requirement, base)
    view = _ViewUpdates(deepcopy(base)).apply(updates)
    return stored if view == base else view


class _ViewUpdates:
    def __init__(self, view: Json) -> None:
        self._view, self._now_ms = view, history.now_ms()
        self._schemas = Parts(view["schemas"], "schema-id", schemas.content)
        self._versions = Parts(view["versions"], "version-id", _content)
        self._earlier = set(self._versions.ids)

    def apply(self, updates: list[Json]) -> Json:
        view, before = self._view, self._view.get("current-version-id")
        for one in updates:
            self._apply(one)
        if (number := view["current-version-id"]) != before:
            current = self._versions.find(number)
            since_ms = self._now_ms if number in self._earlier else current["timestamp-ms"]
            view["version-log"].append({"timestamp-ms": since_ms, "version-id": number})
            if before is not None:
                self._keep_dialects(self._versions.find(before), current)
        self._expire_versions()
        return check(view)

    def _apply(self, update: Json) -> None:
        match update["action"]:
            case "upgrade-format-version":
                if update["format-version"] != 1:
                    raise ValueError("views have only the format version 1")
            case "add-schema":
                self._schemas.add(schemas.parse(update["schema"]))
            case "add-view-version":
                self._add_version(shapes.get(update, "view-version", Json))
            case "set-current-view-version":
                named = shapes.get(update, "view-version-id", int)
                self._view["current-version-id"] = self._versions.resolve(named)
            case _:
                common_updates.apply(self._view, update, "view")

    def _add_version(self, given: Json) -> None:
        usual = {"version-id": LAST_ADDED, "timestamp-ms": self._now_ms, "summary": {}}
        version = shapes.ViewVersion.check(usual | given)
        named = version["schema-id"]
        version["schema-id"] = self._schemas.assigned.get(named, named)
        self._versions.add(version, first_id=max(1, version["version-id"]))

    def _keep_dialects(self, before: Json, after: Json) -> None:
        lost = set(_dialects(before)).difference(_dialects(after))
        if lost and self._view["properties"].get(_MAY_DROP_DIALECT, "").lower() != "true":
            raise ValueError(
                f"the view would lose its SQL for {', '.join(sorted(lost))}. To allow that, set"
                f" {_MAY_DROP_DIALECT} to true"
            )

    def _expire_versions(self) -> None:
        view, ids = self._view, set(self._versions.ids)
        count = shapes.integer_property(view["properties"], _HISTORY, _DEFAULT_HISTORY)
        if count < 1:
            raise ValueError(f"the property {_HISTORY} must be positive")
        kept = ids - self._earlier | {view["current-version-id"]}
        kept.update(sorted(ids - kept, reverse=True)[: max(0, count - len(kept))])
        self._versions.remove(ids - kept, view["current-version-id"])
        view["version-log"] = history.after_last_gap(view["version-log"], "version-id", kept)


def _content(version: Json) -> Json:
    return shapes.without(version, "version-id", "timestamp-ms")


def _dialects(version: Json) -> list[str]:
    texts = [one for one in version["representations"] if shapes.get(one, "type", str) == "sql"]
    for text in texts:
        shapes.get(text, "sql", str)
    return [shapes.get(text, "dialect", str).lower() for text in texts]
