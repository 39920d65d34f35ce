"""Finding the objects that a copy or move would replace."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from objects.services.denials import probing
from objstore_api.dashboard.pages.buckets.folders import find_object, objects_below
from objstore_api.rest.configuration import Json
from objstore_api.rest.in_process import Api
from objstore_core.base.errors import AccessDenied

MAX_COMPARED_OBJECTS = 20_000


@dataclass(frozen=True)
class Transfer:
    """A copy or move, which turns the prefix `old` of each key into `new`."""

    bucket: str
    old: str
    dest_bucket: str
    new: str

    def destination(self, key: str) -> str:
        """The new name of a key or folder."""
        return self.new + key.removeprefix(self.old)


@dataclass
class Conflicts:
    """What is at the destination. Unless `is_complete`, there may be more than `objects`."""

    objects: list[Json] = field(default_factory=list)
    folders: list[str] = field(default_factory=list)
    is_complete: bool = True

    def __bool__(self) -> bool:
        return bool(self.objects or self.folders or not self.is_complete)


def find_conflicts(api: Api, transfer: Transfer, keys: list[str], folders: list[str]) -> Conflicts:
    """Compare the selection with its destination, as far as the user may list that."""
    conflicts, budget = Conflicts(), MAX_COMPARED_OBJECTS
    try:
        with probing():
            rows = (
                find_object(api, transfer.dest_bucket, transfer.destination(key)) for key in keys
            )
            conflicts.objects += filter(None, rows)
            for folder in folders:
                for step, taken in enumerate(_compare(api, transfer, folder)):
                    if step == 0:
                        conflicts.folders.append(transfer.destination(folder))
                    if (budget := budget - 1) < 0:
                        conflicts.is_complete = False
                        break
                    if taken is not None:
                        conflicts.objects.append(taken)
    except AccessDenied:
        conflicts.is_complete = False
    return conflicts


def _compare(api: Api, transfer: Transfer, folder: str) -> Iterator[Json | None]:
    """Merge the two listings. Each step yields the destination's object if its name is wanted."""
    existing = objects_below(api, transfer.dest_bucket, transfer.destination(folder))
    names = (
        transfer.destination(row["key"]) for row in objects_below(api, transfer.bucket, folder)
    )
    row, name = next(existing, None), next(names, None)
    while row is not None and name is not None:
        key = row["key"]
        yield row if key == name else None
        if key <= name:
            row = next(existing, None)
        if key >= name:
            name = next(names, None)
