"""The updates that tables and views share."""

from __future__ import annotations

from uuid import UUID

from objstore_features.iceberg.spec import shapes
from objstore_features.iceberg.spec.shapes import Json


def apply(metadata: Json, update: Json, kind: str) -> None:
    """Change the metadata of a `table` or `view` in place. Any other update is an error."""
    match update["action"]:
        case "assign-uuid":
            given = str(shapes.get(update, "uuid", UUID))
            if metadata.setdefault(f"{kind}-uuid", given).lower() != given:
                raise ValueError(f"a {kind}'s UUID cannot change")
        case "set-location":
            metadata["location"] = shapes.get(update, "location", str).rstrip("/")
        case "set-properties":
            metadata["properties"] |= shapes.properties(update, "updates")
        case "remove-properties":
            for name in shapes.get(update, "removals", list[str]):
                metadata["properties"].pop(name, None)
        case action:
            raise ValueError(f"{action} is not an update of a {kind}")
