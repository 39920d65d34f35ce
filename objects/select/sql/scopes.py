"""What the names in a query refer to: the columns of CSV, or the members of nested records."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from typing import Any

from objects.select.sql import paths
from objects.select.sql.syntax import Name, Query, Step, Wildcard
from objects.select.sql.values import MISSING, Evaluator, shown
from objstore_core.base import errors

_POSITIONAL = re.compile(r"_([0-9]{1,9})")


class Scope:
    """Resolves the references of one query."""

    # Whether every field is text, which comparisons may convert.
    is_untyped = False

    def __init__(self, query: Query) -> None:
        last = query.path[-1] if query.path else Name("S3Object")
        self._aliases = [query.alias] if query.alias else [last] if isinstance(last, Name) else []

    def is_alias(self, name: Name) -> bool:
        """Whether the name stands for the whole record."""
        return any(name.matches(alias.text) or alias.matches(name.text) for alias in self._aliases)

    def resolve(self, head: Name, steps: Sequence[Step]) -> Evaluator:
        raise NotImplementedError


class ColumnScope(Scope):
    """Records are lists of text. `header` is None unless its names are in use."""

    is_untyped = True

    def __init__(self, query: Query, header: list[str] | None) -> None:
        super().__init__(query)
        self._header = header
        self._indexes: dict[str, list[int]] = defaultdict(list)
        for index, title in enumerate(header or ()):
            self._indexes[title.strip().lower()].append(index)

    def resolve(self, head: Name, steps: Sequence[Step]) -> Evaluator:
        if steps and not (self.is_alias(head) or head.matches("S3Object")):
            raise errors.InvalidTableAlias(
                f"{shown(head.text)} at {head.position} is not the alias of S3Object."
            )
        column, *rest = steps or [head]
        if rest or isinstance(column, Wildcard):
            raise errors.InvalidKeyPath(
                f"CSV has no nested values for the path at {head.position}."
            )
        index = column if isinstance(column, int) else self._index(column)

        def field(record: list[str]) -> Any:
            try:
                return record[index]
            except IndexError:
                return MISSING

        return field

    def _index(self, name: Name) -> int:
        header = self._header or []
        indexes = self._indexes.get(name.text.strip().lower(), [])
        positional = _POSITIONAL.fullmatch(name.text)
        if positional and not (name.is_quoted and indexes):
            if int(positional[1]) == 0:
                raise errors.InvalidColumnIndex(f"Columns start at _1; see {name.position}.")
            return int(positional[1]) - 1
        if name.is_quoted:
            exact = [index for index in indexes if header[index] == name.text]
            indexes = exact or [index for index in indexes if header[index].strip() == name.text]
        if len(indexes) > 1:
            raise errors.AmbiguousFieldName(
                f"{shown(name.text)} at {name.position} matches the columns _{indexes[0] + 1} and"
                f" _{indexes[1] + 1}. Use a position, or double quotes to match the case."
            )
        if indexes:
            return indexes[0]
        if self._header == []:
            return 0  # the object is empty, so there is no record to read a field of
        raise errors.MissingHeaderName(
            f"There is no column {shown(name.text)} ({name.position}). {self._advice()}"
        )

    def _advice(self) -> str:
        if self._header is None:
            return "Set FileHeaderInfo to USE, or use positions such as _1."
        titles = ", ".join(map(shown, self._header[:20]))
        if len(self._header) == 1:
            return f"The header has the one column {titles}; check the field delimiter."
        return f"The header starts with {titles}."


class NestedScope(Scope):
    """Records are any JSON values. `members` collects the top-level names in use, in lower case.

    It becomes None if the query uses records as a whole.
    """

    def __init__(self, query: Query) -> None:
        super().__init__(query)
        if query.alias is None and not (query.path and isinstance(query.path[-1], Name)):
            self._aliases.append(Name("_1"))
        self.members: set[str] | None = set()

    def resolve(self, head: Name, steps: Sequence[Step]) -> Evaluator:
        if self.is_alias(head):
            return self._follow(list(steps))
        of_member = self._follow([head, *steps])
        if not (steps and head.matches("S3Object")):
            return of_member
        # The table's name stands for the record too, unless that has a member of this name.
        of_table = self._follow(list(steps))
        return lambda one: of_table(one) if paths.child(one, head) is MISSING else of_member(one)

    def _follow(self, path: list[Step]) -> Evaluator:
        if not path or not isinstance(path[0], Name):
            self.members = None
        elif self.members is not None:
            self.members.add(path[0].text.lower())
        plain = [step for step in path if not isinstance(step, Wildcard)]
        if len(plain) < len(path):
            return lambda record: [one for one in paths.expand(record, path) if one is not MISSING]

        def member(value: Any) -> Any:
            for step in plain:
                value = paths.child(value, step)
            return value

        return member
