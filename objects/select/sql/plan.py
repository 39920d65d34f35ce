"""A compiled query, which turns the records of the input into those of the result."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any

from objects.select.sql.expressions import Compiler, is_aggregate
from objects.select.sql.scopes import Scope
from objects.select.sql.syntax import Item, Name, Query, Wildcard
from objstore_core.base import errors


class Plan:
    """`names` is None if records pass through whole. Otherwise a result is a list of values."""

    def __init__(self, query: Query, scope: Scope) -> None:
        compiler = Compiler(scope)
        self._where = None if query.where is None else compiler.condition(query.where)
        self._limit = query.limit
        items = query.items or ()
        if any(_is_whole_record(item, scope) for item in items):
            if len(items) > 1:
                raise errors.UnsupportedSqlStructure("A * must be alone in the SELECT list.")
            items = ()
        if any(is_aggregate(node) for item in items for node in item.expression.walk()):
            compiler.aggregates = []
        self._columns = [compiler.value(item.expression) for item in items]
        self._aggregates = compiler.aggregates
        self.names = [_name(item, number) for number, item in enumerate(items, 1)] or None

    def run(self, records: Iterable[Any]) -> Iterator[Any]:
        """Reads no more records than the result needs."""
        if self._where is not None:
            records = filter(self._where, records)
        if self._aggregates is not None:
            records = self._aggregated(records)
        if self.names is not None:
            records = map(self._projected, records)
        return islice(records, self._limit)

    def _projected(self, record: Any) -> Sequence[Any]:
        return [column(record) for column in self._columns]

    def _aggregated(self, records: Iterable[Any]) -> Iterator[None]:
        adders = [aggregate.add for aggregate in self._aggregates or ()]
        for record in records:
            for add in adders:
                add(record)
        yield None


def _is_whole_record(item: Item, scope: Scope) -> bool:
    node = item.expression
    if node.kind != "reference" or item.alias is not None:
        return False
    return node.value[1:] == (Wildcard.MEMBERS,) and scope.is_alias(node.value[0])


def _name(item: Item, number: int) -> str:
    if item.alias is not None:
        return item.alias.text
    node = item.expression
    if node.kind == "reference" and isinstance(node.value[-1], Name):
        return node.value[-1].text
    return f"_{number}"
