"""Comparison and arithmetic on values. An unknown operand gives NULL."""

from __future__ import annotations

import math
import operator
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from objects.select.sql.casts import BOOLEANS, to_operand, to_timestamp
from objects.select.sql.timestamps import Timestamp
from objects.select.sql.values import (
    DECIMALS,
    MISSING,
    NUMBERS,
    checked_int,
    is_unknown,
    parse_number,
)
from objstore_core.base import errors

Binary = Callable[[Any, Any], Any]

COMPARISONS: dict[str, Binary] = {
    "=": operator.eq,
    "<>": operator.ne,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


def same(left: Any, right: Any) -> bool:
    """Equality without conversions, except between the types of numbers."""
    if (pair := _comparable(left, right)) is not None:
        return bool(pair[0] == pair[1])
    if type(left) is not type(right):
        return False
    if type(left) is list:
        return len(left) == len(right) and all(map(same, left, right))
    if type(left) is dict:
        return left.keys() == right.keys() and all(same(left[key], right[key]) for key in left)
    return True


def _comparable(left: Any, right: Any) -> tuple[Any, Any] | None:
    """The two as Python can compare them; None if they have no order."""
    first, second = type(left), type(right)
    if first in NUMBERS and second in NUMBERS:
        if first is float and second is Decimal:
            return left, float(right)
        if first is Decimal and second is float:
            return float(left), right
        return left, right
    if first is second and first in (str, bool):
        return left, right
    if first is second is Timestamp:
        return left.key, right.key
    return None


def direct_types(constant: Any) -> frozenset[type]:
    """The types of value that Python's own operators compare correctly with this one."""
    kind = type(constant)
    if kind is int:
        return NUMBERS
    if kind in NUMBERS:
        return frozenset({int, kind})
    return frozenset({kind} & {str, bool})


def comparison(symbol: str, *, is_untyped: bool) -> Binary:
    """The operator for any two values. With `is_untyped`, text may stand for a number or boolean.

    Values of different types are unequal, and their order is unknown.
    """
    test = COMPARISONS[symbol]
    is_order = test not in (operator.eq, operator.ne)

    def converted(text: str, other: Any) -> Any:
        kind = type(other)
        if kind is Timestamp:
            return to_timestamp(text) if text.strip() else None
        if is_untyped and kind in NUMBERS:
            if (number := parse_number(text)) is not None:
                return number
            return to_operand(text) if is_order or not text.strip() else text
        if is_untyped and kind is bool:
            return BOOLEANS.get(text.strip().lower(), text)
        return text

    def compare(left: Any, right: Any) -> Any:
        if type(left) is str:
            left = converted(left, right)
        elif type(right) is str:
            right = converted(right, left)
        if left is None or right is None or left is MISSING or right is MISSING:
            return None
        if (pair := _comparable(left, right)) is not None:
            return test(*pair)
        return None if is_order else test(same(left, right), True)

    return compare


def _divide_ints(left: int, right: int) -> int:
    quotient = abs(left) // abs(right)
    return quotient if (left < 0) == (right < 0) else -quotient


def _remainder_of_ints(left: int, right: int) -> int:
    return left - right * _divide_ints(left, right)


def _arithmetic(on_ints: Binary, on_floats: Binary, on_decimals: Binary) -> Binary:
    divides = on_ints in (_divide_ints, _remainder_of_ints)

    def calculate(left: Any, right: Any) -> Any:
        if type(left) not in NUMBERS or type(right) not in NUMBERS:
            left, right = to_operand(left), to_operand(right)
            if is_unknown(left) or is_unknown(right):
                return None
        if divides and right == 0:
            raise errors.EvaluatorInvalidArguments("Division by zero.")
        if type(left) is int and type(right) is int:
            return checked_int(on_ints(left, right))
        if type(left) is not float and type(right) is not float:
            return on_decimals(left, right)
        if math.isinf(left := float(left)) or math.isinf(result := on_floats(left, float(right))):
            raise OverflowError
        return result

    return calculate


ARITHMETIC = {
    "+": _arithmetic(operator.add, operator.add, DECIMALS.add),
    "-": _arithmetic(operator.sub, operator.sub, DECIMALS.subtract),
    "*": _arithmetic(operator.mul, operator.mul, DECIMALS.multiply),
    "/": _arithmetic(_divide_ints, operator.truediv, DECIMALS.divide),
    "%": _arithmetic(_remainder_of_ints, math.fmod, DECIMALS.remainder),
}
