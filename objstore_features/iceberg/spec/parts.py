"""Lists whose members get their ids from the catalog: schemas, specs, orders and view versions."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from objstore_features.iceberg.spec.requirements import conflict
from objstore_features.iceberg.spec.shapes import LAST_ADDED, Json


@dataclass
class Parts:
    """One such list during one commit. It changes `members` in place."""

    members: list[Json]
    id_name: str
    # Two members with equal content are the same.
    content: Callable[[Json], Json]
    # The id that each added member got, by the id that the client gave it.
    assigned: dict[int | None, int] = field(default_factory=dict)

    @property
    def ids(self) -> list[int]:
        return [one[self.id_name] for one in self.members]

    def find(self, number: int | None) -> Json:
        """The member with this id."""
        if number is None:
            raise ValueError(f"no {self.id_name} has been made current")
        if number not in self.ids:
            raise ValueError(f"there is no {self.id_name} {number}")
        return self.members[self.ids.index(number)]

    def add(self, part: Json, *, first_id: int = 0) -> Json:
        """The member that equals `part`, which is added under the next id if there is none."""
        wanted = self.content(part)
        same = [one[self.id_name] for one in self.members if self.content(one) == wanted]
        if part.get(self.id_name) in same:
            return self.add_as(part, part[self.id_name])
        return self.add_as(part, same[0] if same else max([first_id - 1, *self.ids]) + 1)

    def add_as(self, part: Json, number: int) -> Json:
        """Like `add`, for a part that needs this very id."""
        if number not in self.ids:
            self.members.append(part | {self.id_name: number})
        elif self.content(self.find(number)) != self.content(part):
            raise conflict(f"the {self.id_name} {number} is taken")
        self.assigned[part.get(self.id_name)] = self.assigned[LAST_ADDED] = number
        return self.find(number)

    def resolve(self, named: int) -> int:
        """The id that the client means. It is a conflict if that could be either of two members."""
        number = self.assigned.get(named, named)
        if number != named and named in self.ids:
            raise conflict(f"the {self.id_name} {named} is taken")
        return int(self.find(number)[self.id_name])

    def remove(self, numbers: set[int], current: int) -> None:
        """Ids that do not exist are ignored."""
        if current in numbers:
            raise ValueError(f"the current {self.id_name} {current} cannot be removed")
        self.members[:] = [one for one in self.members if one[self.id_name] not in numbers]
