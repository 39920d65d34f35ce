"""The aggregate functions. They skip NULL and MISSING, and all but COUNT are NULL for no values."""

from __future__ import annotations

import math
from typing import Any

from objects.select.sql.casts import to_operand
from objects.select.sql.operators import ARITHMETIC, comparison
from objects.select.sql.timestamps import Timestamp
from objects.select.sql.values import DECIMALS, MISSING, NUMBERS, Evaluator, checked_int
from objstore_core.base import errors

_ADD = ARITHMETIC["+"]


class Aggregate:
    """Takes each record with `add`, and then gives its `result`."""

    def __init__(self, argument: Evaluator) -> None:
        self._argument = argument
        self._count = 0
        self._value: Any = None

    def add(self, record: Any) -> None:
        raise NotImplementedError

    def result(self) -> Any:
        return self._value


class Count(Aggregate):
    def add(self, record: Any) -> None:
        value = self._argument(record)
        if value is not None and value is not MISSING:
            self._count += 1

    def result(self) -> Any:
        return self._count


class Sum(Aggregate):
    def add(self, record: Any) -> None:
        value = self._argument(record)
        if type(value) not in NUMBERS:
            value = to_operand(value)
            if value is None or value is MISSING:
                return
        total = self._value if self._count else 0
        # Only the final sum has to fit an INT.
        self._value = total + value if type(total) is type(value) is int else _ADD(total, value)
        self._count += 1

    def result(self) -> Any:
        return checked_int(self._value) if type(self._value) is int else self._value


class Average(Sum):
    def result(self) -> Any:
        if not self._count:
            return None
        if type(self._value) is float:
            return self._value / self._count
        return DECIMALS.divide(self._value, self._count)


class Minimum(Aggregate):
    _beats = staticmethod(comparison("<", is_untyped=False))

    def add(self, record: Any) -> None:
        value = self._argument(record)
        if type(value) is not Timestamp:
            value = to_operand(value)
            if value is None or value is MISSING:
                return
        # NaN has no order, so it is the result only if there is no other value.
        is_first = self._value is None or (type(self._value) is float and math.isnan(self._value))
        is_better = is_first or self._beats(value, self._value)
        if is_better is None:
            raise errors.IncorrectSqlFunctionArgumentType(
                "MIN and MAX cannot compare numbers with timestamps."
            )
        if is_better:
            self._value = value


class Maximum(Minimum):
    _beats = staticmethod(comparison(">", is_untyped=False))


AGGREGATES: dict[str, type[Aggregate]] = {
    "avg": Average,
    "count": Count,
    "max": Maximum,
    "min": Minimum,
    "sum": Sum,
}
