"""Compiles expressions to closures. A condition gives True, False or None for unknown."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from objects.select.sql import casts, functions, like, operators, timestamps
from objects.select.sql.aggregates import AGGREGATES, Aggregate
from objects.select.sql.functions import Conversion
from objects.select.sql.scopes import Scope
from objects.select.sql.syntax import Name, Node
from objects.select.sql.values import MISSING, Evaluator, described, is_unknown, shown
from objstore_core.base import clock, errors

_CONDITIONS = frozenset({"and", "or", "not", "compare", "is", "like", "between", "in"})


def is_aggregate(node: Node) -> bool:
    return node.kind == "call" and node.value.text.lower() in AGGREGATES


class Compiler:
    """Has a method `_compile_KIND` for each kind of node."""

    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self._now = timestamps.from_epoch(int(clock.timestamp() * 1000), 3)
        # While this is a list, aggregates are allowed and added to it, and bare fields are not.
        self.aggregates: list[Aggregate] | None = None

    def value(self, node: Node) -> Evaluator:
        evaluator: Evaluator = getattr(self, f"_compile_{node.kind}")(node)
        return evaluator

    def condition(self, node: Node) -> Evaluator:
        """Like `value`, for a place that needs a boolean."""
        evaluate, is_untyped = self.value(node), self._scope.is_untyped
        if node.kind in _CONDITIONS:
            return evaluate

        def truth(record: Any) -> Any:
            value = evaluate(record)
            if type(value) is bool:
                return value
            if is_untyped and type(value) is str:
                return casts.to_bool(value) if value.strip() else None
            if is_unknown(value):
                return None
            raise errors.InvalidDataType(f"A condition must be a BOOL, not {described(value)}.")

        return truth

    def _values(self, nodes: Sequence[Node]) -> list[Evaluator]:
        return [self.value(node) for node in nodes]

    def _comparison(self, symbol: str, *operands: Node) -> operators.Binary:
        has_field = any(operand.kind != "literal" for operand in operands)
        return operators.comparison(symbol, is_untyped=self._scope.is_untyped and has_field)

    def _compile_literal(self, node: Node) -> Evaluator:
        value = node.value
        return lambda record: value

    def _compile_exists(self, node: Node) -> Evaluator:
        """The argument of COUNT(*)."""
        return lambda record: MISSING if record is MISSING else True

    def _compile_reference(self, node: Node) -> Evaluator:
        head, *steps = node.value
        field = self._scope.resolve(head.unreserved(), steps)
        if self.aggregates is not None:
            raise errors.UnsupportedSqlStructure(
                f"The field at {head.position} must be inside an aggregate, as the query has one."
            )
        return field

    def _compile_array(self, node: Node) -> Evaluator:
        elements = self._values(node.operands)
        return lambda record: [element(record) for element in elements]

    def _compile_and(self, node: Node) -> Evaluator:
        return self._junction(node, decisive=False)

    def _compile_or(self, node: Node) -> Evaluator:
        return self._junction(node, decisive=True)

    def _junction(self, node: Node, *, decisive: bool) -> Evaluator:
        operands = [self.condition(operand) for operand in node.operands]
        otherwise = not decisive

        def junction(record: Any) -> bool | None:
            result: bool | None = otherwise
            for operand in operands:
                value: bool | None = operand(record)
                if value is decisive:
                    return decisive
                if value is None:
                    result = None
            return result

        return junction

    def _compile_not(self, node: Node) -> Evaluator:
        operand = self.condition(node.operands[0])
        return lambda record: None if (value := operand(record)) is None else not value

    def _compile_compare(self, node: Node) -> Evaluator:
        left, right = self._values(node.operands)
        compare = self._comparison(node.value, *node.operands)
        constant = node.operands[1].value
        if node.operands[1].kind != "literal" or is_unknown(constant):
            return lambda record: compare(left(record), right(record))
        test, direct = operators.COMPARISONS[node.value], operators.direct_types(constant)

        def compare_with_constant(record: Any) -> Any:
            value = left(record)
            return test(value, constant) if type(value) in direct else compare(value, constant)

        return compare_with_constant

    def _compile_is(self, node: Node) -> Evaluator:
        expected = node.value
        operand = (self.condition if type(expected) is bool else self.value)(node.operands[0])
        if expected is None:
            return lambda record: is_unknown(operand(record))
        return lambda record: operand(record) is expected

    def _compile_between(self, node: Node) -> Evaluator:
        operand, low, high = self._values(node.operands)
        at_most = self._comparison("<=", *node.operands)

        def between(record: Any) -> bool | None:
            value = operand(record)
            above, below = at_most(low(record), value), at_most(value, high(record))
            if above is False or below is False:
                return False
            return True if above and below else None

        return between

    def _compile_in(self, node: Node) -> Evaluator:
        operand, members = self._values(node.operands)
        listed = node.operands[1]
        equals = self._comparison("=", node.operands[0], *listed.operands)

        def contains(value: Any, candidates: Any) -> bool | None:
            if is_unknown(value) or type(candidates) is not list:
                return None
            result: bool | None = False
            for candidate in candidates:
                if is_equal := equals(value, candidate):
                    return True
                if is_equal is None:
                    result = None
            return result

        kinds = {type(one.value) if one.kind == "literal" else None for one in listed.operands}
        if kinds not in ({str}, {int}):
            return lambda record: contains(operand(record), members(record))
        constants = members(None)
        lookup = frozenset(constants)

        def in_constants(record: Any) -> bool | None:
            value = operand(record)
            return value in lookup if type(value) in kinds else contains(value, constants)

        return in_constants

    def _compile_like(self, node: Node) -> Evaluator:
        subject, *pattern = node.operands
        operand = self.value(subject)
        if all(one.kind == "literal" and type(one.value) is str for one in pattern):
            matches = like.matcher(*(one.value for one in pattern))
            return lambda record: matches(text) if type(text := operand(record)) is str else None
        matcher = self._strict(like.matcher, [functions.text] * len(pattern), pattern)

        def like_computed(record: Any) -> Any:
            text, matches = operand(record), matcher(record)
            return matches(text) if matches and type(text) is str else None

        return like_computed

    def _compile_arithmetic(self, node: Node) -> Evaluator:
        first, *rest = self._values(node.operands)
        steps = list(zip([operators.ARITHMETIC[one] for one in node.value], rest, strict=True))

        def calculate(record: Any) -> Any:
            value = first(record)
            for apply, operand in steps:
                value = apply(value, operand(record))
            return value

        return calculate

    def _compile_concatenation(self, node: Node) -> Evaluator:
        conversions = [casts.to_string] * len(node.operands)
        return self._strict(functions.concatenate, conversions, node.operands)

    def _compile_trim(self, node: Node) -> Evaluator:
        return self._strict(functions.TRIMS[node.value], [functions.text] * 2, node.operands)

    def _compile_cast(self, node: Node) -> Evaluator:
        target: Name = node.value
        convert, operand = casts.CASTS.get(target.text.lower()), self.value(node.operands[0])
        if convert is None:
            raise errors.ParseExpectedTypeName(
                f"Unknown type {shown(target.text)} at {target.position}."
                " Use BOOL, INT, FLOAT, DECIMAL, STRING or TIMESTAMP."
            )
        return lambda record: convert(operand(record))

    def _compile_searched_case(self, node: Node) -> Evaluator:
        *rest, last = node.operands
        conditions = [self.condition(one) for one in rest[::2]]
        branches = list(zip(conditions, self._values(rest[1::2]), strict=True))
        otherwise = self.value(last)

        def case(record: Any) -> Any:
            for condition, result in branches:
                if condition(record):
                    return result(record)
            return otherwise(record)

        return case

    def _compile_simple_case(self, node: Node) -> Evaluator:
        subject, *rest, otherwise = self._values(node.operands)
        branches = list(zip(rest[::2], rest[1::2], strict=True))
        equals = self._comparison("=", node.operands[0], *node.operands[1:-1:2])

        def case(record: Any) -> Any:
            value = subject(record)
            for candidate, result in branches:
                if equals(value, candidate(record)):
                    return result(record)
            return otherwise(record)

        return case

    def _compile_call(self, node: Node) -> Evaluator:
        name: Name = node.value
        match name.text.lower():
            case "coalesce":
                return self._coalesce(node)
            case "nullif":
                return self._nullif(node)
            case "utcnow":
                _check_arity(node, 0, 0)
                return lambda record: self._now
            case word if word in AGGREGATES:
                return self._aggregate(node, AGGREGATES[word])
            case word if word in functions.FUNCTIONS:
                return self._function(node, functions.FUNCTIONS[word])
        raise errors.UnsupportedFunction(f"Unknown function {shown(name.text)} at {name.position}.")

    def _coalesce(self, node: Node) -> Evaluator:
        _check_arity(node, 1, max(1, len(node.operands)))
        arguments = self._values(node.operands)

        def coalesce(record: Any) -> Any:
            for argument in arguments:
                if not is_unknown(value := argument(record)):
                    return value
            return None

        return coalesce

    def _nullif(self, node: Node) -> Evaluator:
        _check_arity(node, 2, 2)
        first, second = self._values(node.operands)

        def nullif(record: Any) -> Any:
            value = first(record)
            return None if is_unknown(value) or operators.same(value, second(record)) else value

        return nullif

    def _aggregate(self, node: Node, kind: type[Aggregate]) -> Evaluator:
        _check_arity(node, 1, 1)
        collected = self.aggregates
        if collected is None:
            raise errors.UnsupportedSqlStructure(
                f"The aggregate at {node.value.position} cannot be in WHERE or in another one."
            )
        self.aggregates = None
        aggregate = kind(self.value(node.operands[0]))
        self.aggregates = collected
        collected.append(aggregate)
        return lambda record: aggregate.result()

    def _function(self, node: Node, function: functions.Function) -> Evaluator:
        most = len(function.parameters) + bool(function.parts)
        _check_arity(node, most - function.optional, most)
        if not function.parts:
            return self._strict(function.apply, function.parameters, node.operands)
        first, *arguments = node.operands
        is_word = first.kind == "reference" and len(first.value) == 1
        part = first.value[0].text.lower() if is_word else None
        if part not in function.parts:
            raise errors.ParseExpectedDatePart(
                f"The function at {node.value.position} takes one of {', '.join(function.parts)}."
            )
        return self._strict(partial(function.apply, part), function.parameters, arguments)

    def _strict(
        self, apply: Callable[..., Any], conversions: Sequence[Conversion], nodes: Sequence[Node]
    ) -> Evaluator:
        """A call that gives NULL if any argument is unknown."""
        arguments = list(zip(conversions, self._values(nodes), strict=False))

        def call(record: Any) -> Any:
            values = []
            for convert, argument in arguments:
                value = convert(argument(record))
                if value is None or value is MISSING:
                    return None
                values.append(value)
            return apply(*values)

        return call


def _check_arity(call: Node, least: int, most: int) -> None:
    if not least <= len(call.operands) <= most:
        name: Name = call.value
        expected = str(least) if least == most else f"{least} or {most}"
        raise errors.EvaluatorInvalidArguments(
            f"{name.text.upper()} at {name.position} has {len(call.operands)} arguments;"
            f" expected {expected}."
        )
