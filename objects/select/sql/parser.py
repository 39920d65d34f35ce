"""Parses SQL into a syntax tree. The parser does not recurse, so any input is safe to give it."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any

from lark import Lark, Token, Transformer, UnexpectedCharacters, UnexpectedToken, v_args

from objects.select.limits import MAX_DEPTH
from objects.select.sql import timestamps
from objects.select.sql.keywords import RESERVED
from objects.select.sql.syntax import Item, Name, Node, Query, Step, Wildcard
from objects.select.sql.values import MISSING, parse_number, shown
from objstore_core.base import errors

_CONSTANTS = {"NULL": None, "MISSING": MISSING, "TRUE": True, "FALSE": False}
_UNSUPPORTED = {
    "distinct": "DISTINCT",
    "group": "GROUP BY",
    "having": "HAVING",
    "join": "JOIN",
    "order": "ORDER BY",
    "union": "UNION",
}


def parse(sql: str) -> Query:
    """Raises a `StoreError` that names the line and column of a syntax error."""
    sql = sql.removeprefix("\ufeff")
    try:
        query: object = _parser().parse(sql)
    except UnexpectedCharacters as error:
        position = f"line {error.line}, column {error.column}"
        if error.char in "'\"`":
            raise errors.LexerInvalidLiteral(f"The quote at {position} is not closed.") from None
        raise errors.LexerInvalidChar(f"Unexpected {error.char!r} at {position}.") from None
    except UnexpectedToken as error:
        raise _unexpected(error, sql) from None
    assert isinstance(query, Query)
    return query


@cache
def _parser() -> Lark:
    grammar = Path(__file__).with_name("grammar.lark").read_text()
    return Lark(grammar, start="query", parser="lalr", lexer="basic", transformer=_Builder())


def _unexpected(error: UnexpectedToken, sql: str) -> errors.StoreError:
    token = error.token
    if token.type == "$END":
        lines = sql.split("\n")
        return errors.ParseUnexpectedToken(
            f"The query ends too early, at line {len(lines)}, column {len(lines[-1]) + 1}."
        )
    message = f"Unexpected {shown(str(token))} at {_position(token)}."
    previous = "".join(sql[: token.start_pos].rsplit(None, 1)[-1:])
    if previous.lower() in _UNSUPPORTED:  # it was taken for an alias
        return _unsupported(previous, _position(token))
    if token.type == "_SELECT" and previous.endswith("("):
        return errors.UnsupportedSqlStructure(
            f"The subquery at {_position(token)} is not supported."
        )
    if token.lower() in RESERVED and "QUOTED_NAME" in error.expected:
        return errors.ParseUnExpectedKeyword(f'{message} To use it as a name, write "{token}".')
    if token.lower() in _UNSUPPORTED:
        return _unsupported(token, _position(token))
    return errors.ParseUnexpectedToken(message)


def _unsupported(word: str, position: str) -> errors.StoreError:
    clause = _UNSUPPORTED[word.lower()]
    return errors.UnsupportedSqlStructure(f"{clause} is not supported ({position}).")


def _position(token: Token) -> str:
    return f"line {token.line}, column {token.column}"


def _name(token: Token) -> Name:
    return Name(str(token), False, _position(token))


def _unquoted(token: Token) -> str:
    quote = token[0]
    return token[1:-1].replace(quote * 2, quote)


def _whole_number(token: Token) -> int:
    if not token.isdigit() or len(token) > 18:
        raise errors.ParseUnexpectedToken(
            f"Expected a whole number of at most 18 digits at {_position(token)}."
        )
    return int(token)


def _path(steps: Sequence[Step]) -> tuple[Step, ...]:
    if len(steps) > MAX_DEPTH:
        raise errors.UnsupportedSqlStructure(f"A path has more than {MAX_DEPTH} steps.")
    return tuple(steps)


def _literal(value: object) -> Node:
    return Node("literal", value=value)


def _negated(negation: Token | None, node: Node) -> Node:
    return node if negation is None else Node("not", node)


@v_args(inline=True)
class _Builder(Transformer[Token, Any]):
    """One method for each rule of the grammar."""

    def query(
        self,
        items: tuple[Item, ...] | None,
        source: tuple[tuple[Step, ...], Name | None],
        where: Node | None,
        limit: int | None,
    ) -> Query:
        return Query(items, *source, where, limit)

    def everything(self, star: Token) -> None:
        return None

    def projection(self, *items: Item) -> tuple[Item, ...]:
        return items

    def item(self, expression: Node, alias: Name | None) -> Item:
        word = expression.value[0] if expression.kind == "reference" else None
        if word and not word.is_quoted and word.text.lower() == "distinct":
            raise _unsupported(word.text, word.position)
        return Item(expression, alias)

    def alias(self, name: Name) -> Name:
        return name.unreserved()

    def source(self, table: Name, *rest: Any) -> tuple[tuple[Step, ...], Name | None]:
        *steps, alias = rest
        if table.text.lower() != "s3object":
            raise errors.InvalidDataSource(f"Expected S3Object at {table.position}.")
        if steps and steps[0] is not Wildcard.ELEMENTS:
            raise errors.InvalidKeyPath(
                f"The path at {table.position} must start with S3Object[*]."
            )
        return _path(steps[1:]), alias

    def limit(self, minus: Token | None, count: Token) -> int:
        if minus is not None:
            raise errors.EvaluatorNegativeLimit(f"The limit at {_position(minus)} is negative.")
        return _whole_number(count)

    def disjunction(self, *operands: Node) -> Node:
        return Node("or", *operands)

    def conjunction(self, *operands: Node) -> Node:
        return Node("and", *operands)

    def not_(self, negation: Token, operand: Node) -> Node:
        return Node("not", operand)

    def compare(self, left: Node, operator: Token, right: Node) -> Node:
        return Node("compare", left, right, value=str(operator))

    def is_(self, operand: Node, negation: Token | None, constant: Token) -> Node:
        return _negated(negation, Node("is", operand, value=_CONSTANTS[constant.type]))

    def like(self, text: Node, negation: Token | None, pattern: Node, escape: Node | None) -> Node:
        return _negated(negation, Node("like", text, pattern, *([escape] if escape else [])))

    def between(self, operand: Node, negation: Token | None, low: Node, high: Node) -> Node:
        return _negated(negation, Node("between", operand, low, high))

    def in_(self, operand: Node, negation: Token | None, members: Node) -> Node:
        return _negated(negation, Node("in", operand, members))

    def concatenation(self, *operands: Node) -> Node:
        return Node("concatenation", *operands)

    def sum(self, *parts: Any) -> Node:
        return Node("arithmetic", *parts[::2], value=[str(operator) for operator in parts[1::2]])

    def product(self, *parts: Any) -> Node:
        return Node("arithmetic", *parts[::2], value=[str(operator) for operator in parts[1::2]])

    def sign(self, operator: Token, operand: Node) -> Node:
        return Node("arithmetic", _literal(0), operand, value=[str(operator)])

    def number(self, token: Token) -> Node:
        value = parse_number(token)
        if value is None:
            raise errors.LexerInvalidLiteral(f"The number at {_position(token)} is out of range.")
        return _literal(value)

    def string(self, token: Token) -> Node:
        return _literal(_unquoted(token))

    def timestamp(self, token: Token) -> Node:
        value = timestamps.parse(token[1:-1], needs_offset=False)
        if value is None:
            raise errors.LexerInvalidLiteral(f"The timestamp at {_position(token)} is not valid.")
        return _literal(value)

    def constant(self, token: Token) -> Node:
        return _literal(_CONSTANTS[token.type])

    def group(self, inner: Node) -> Node:
        inner.deepen()
        return inner

    def call(self, name: Token, *arguments: Node) -> Node:
        return Node("call", *arguments, value=_name(name))

    def call_with_star(self, name: Token, star: Token) -> Node:
        if name.lower() != "count":
            raise errors.ParseUnexpectedToken(f"Only COUNT takes the '*' at {_position(star)}.")
        return Node("call", Node("exists"), value=_name(name))

    def cast(self, operand: Node, target: Name) -> Node:
        return Node("cast", operand, value=target)

    def type(self, *tokens: Token) -> Name:
        words = " ".join(token for token in tokens if token.type == "NAME")
        return Name(words, False, _position(tokens[0]))

    def extract(self, part: Token, operand: Node) -> Node:
        name = Name("extract", False, _position(part))
        return Node("call", Node("reference", value=(_name(part),)), operand, value=name)

    def trim_spaces(self, text: Node) -> Node:
        return Node("trim", text, _literal(" "), value="BOTH")

    def trim(self, side: Token | None, characters: Node | None, text: Node) -> Node:
        return Node("trim", text, characters or _literal(" "), value=side.type if side else "BOTH")

    def when(self, condition: Node, result: Node) -> tuple[Node, Node]:
        return condition, result

    def case(self, subject: Node | None, *rest: Any) -> Node:
        *branches, otherwise = rest
        operands = [*(node for branch in branches for node in branch), otherwise or _literal(None)]
        if subject is None:
            return Node("searched_case", *operands)
        return Node("simple_case", subject, *operands)

    def array(self, *elements: Node) -> Node:
        return Node("array", *elements)

    def reference(self, *steps: Step) -> Node:
        return Node("reference", value=_path(steps))

    def member(self, name: Name) -> Step:
        return name

    def keyword(self, token: Token) -> Name:
        return Name(str(token), False, _position(token))

    def every_member(self, star: Token) -> Step:
        return Wildcard.MEMBERS

    def quoted_member(self, token: Token) -> Step:
        return Name(_unquoted(token), True, _position(token))

    def element(self, token: Token) -> Step:
        return _whole_number(token)

    def every_element(self, star: Token) -> Step:
        return Wildcard.ELEMENTS

    def identifier(self, token: Token) -> Name:
        if token.type == "NAME":
            return _name(token)
        return Name(_unquoted(token), True, _position(token))
