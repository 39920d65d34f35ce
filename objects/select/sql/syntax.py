"""The syntax tree of a query."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum
from typing import Any

from objects.select.limits import MAX_DEPTH
from objects.select.sql.keywords import RESERVED
from objstore_core.base import errors


@dataclass(frozen=True)
class Name:
    """An identifier. Only a quoted one is case-sensitive."""

    text: str
    is_quoted: bool = False
    position: str = ""

    def matches(self, other: str) -> bool:
        return other == self.text if self.is_quoted else other.lower() == self.text.lower()

    def unreserved(self) -> Name:
        """This name, unless it is a keyword that lacks its quotes."""
        if not self.is_quoted and self.text.lower() in RESERVED:
            raise errors.ParseUnExpectedKeyword(
                f"Unexpected keyword {self.text} at {self.position}."
                f' To use it as a name, write "{self.text}".'
            )
        return self


class Wildcard(Enum):
    MEMBERS = ".*"
    ELEMENTS = "[*]"


Step = Name | int | Wildcard


class Node:
    """An expression. `kind` selects the method that compiles it, which interprets `value`."""

    __slots__ = ("depth", "kind", "operands", "value")

    def __init__(self, kind: str, *operands: Node, value: Any = None) -> None:
        self.kind = kind
        self.operands = operands
        self.value = value
        self.depth: int = max((operand.depth for operand in operands), default=-1)
        self.deepen()

    def deepen(self) -> None:
        """Count one more level of nesting."""
        self.depth += 1
        if self.depth > MAX_DEPTH:
            raise errors.UnsupportedSqlStructure(
                f"The expression is nested deeper than {MAX_DEPTH} levels."
            )

    def walk(self) -> Iterator[Node]:
        """This node and all those below it."""
        pending = [self]
        while pending:
            node = pending.pop()
            yield node
            pending += node.operands


@dataclass(frozen=True)
class Item:
    """One entry of the SELECT list."""

    expression: Node
    alias: Name | None


@dataclass(frozen=True)
class Query:
    """`items` is None for `SELECT *`. `path` is what follows `S3Object[*]`."""

    items: tuple[Item, ...] | None
    path: tuple[Step, ...]
    alias: Name | None
    where: Node | None
    limit: int | None
