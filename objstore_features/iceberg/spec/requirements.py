"""The conditions of a commit."""

from __future__ import annotations

from pyiceberg.exceptions import CommitFailedException

from objstore_features.iceberg.spec import shapes
from objstore_features.iceberg.spec.shapes import Json

# The field of the metadata that `assert-NAME` compares with its own field NAME.
_COMPARED = {
    "assert-last-assigned-field-id": "last-column-id",
    "assert-current-schema-id": "current-schema-id",
    "assert-last-assigned-partition-id": "last-partition-id",
    "assert-default-spec-id": "default-spec-id",
    "assert-default-sort-order-id": "default-sort-order-id",
}


def conflict(reason: str) -> CommitFailedException:
    """The error on which a client loads the table again, and repeats its commit."""
    return CommitFailedException(f"Requirement failed: {reason}")


def check_table(requirement: Json, table: Json) -> None:
    """`table` is empty if the commit creates it."""
    match kind := shapes.get(requirement, "type", str):
        case "assert-create":
            if table:
                raise conflict("the table exists")
        case "assert-table-uuid":
            _compare_uuid(requirement, table.get("table-uuid", ""))
        case "assert-ref-snapshot-id":
            name = shapes.get(requirement, "ref", str)
            ref = table.get("refs", {}).get(name, {})
            expected = shapes.get({"snapshot-id": None} | requirement, "snapshot-id", int | None)
            _compare(f"{ref.get('type', 'branch or tag')} {name}", expected, ref.get("snapshot-id"))
        case _ if kind in _COMPARED:
            name = kind.removeprefix("assert-")
            expected = shapes.get(requirement, name, int | None)
            _compare(name.replace("-", " "), expected, table.get(_COMPARED[kind]))
        case _:
            raise ValueError(f"unknown requirement {kind}")


def check_view(requirement: Json, view: Json) -> None:
    """Views have one kind of requirement."""
    if requirement["type"] != "assert-view-uuid":
        raise ValueError(f"unknown requirement {requirement['type']}")
    _compare_uuid(requirement, view["view-uuid"])


def _compare_uuid(requirement: Json, actual: str) -> None:
    _compare("the UUID", shapes.get(requirement, "uuid", str).lower(), actual.lower())


def _compare(what: str, expected: object, actual: object) -> None:
    if expected != actual:
        raise conflict(f"{what} has changed: expected {expected}, found {actual}")
