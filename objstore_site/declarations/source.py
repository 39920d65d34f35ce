"""Reads a YAML or JSON file into plain values, and remembers the line of each."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml
from django.core.management.base import CommandError

Json = dict[str, Any]
# The keys and indexes that lead to a value.
Location = tuple[str | int, ...]

MAX_BYTES = 4 << 20
MAX_DEPTH = 32
MAX_VALUES = 200_000
_STANDARD_TAG = re.compile(r"tag:yaml.org,2002:(map|seq|str|null|bool|int|float|timestamp|value)")
_NUMBER = re.compile(r"-?(0|[1-9][0-9]{0,19})(\.[0-9]{1,19})?")


class InvalidFile(CommandError):
    """The file cannot be applied. Each line of the message is one problem."""


def read_text(path: Path) -> str:
    """UTF-8, or UTF-16 as PowerShell writes it."""
    try:
        with path.open("rb") as file:
            content = file.read(MAX_BYTES + 1)
    except OSError as error:
        raise InvalidFile(f"Cannot read {path}: {error.strerror}.") from None
    if len(content) > MAX_BYTES:
        raise InvalidFile(f"{path} is larger than {MAX_BYTES >> 20} MiB.")
    try:
        return content.decode(json.detect_encoding(content))
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise InvalidFile(f"{path}:{line}: Save the file as UTF-8.") from None


class Source:
    """A parsed file. Raises `InvalidFile` for bad syntax, a repeated key or an exceeded limit."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._lines: dict[Location, int] = {(): 1}
        self._values = self._characters = 0
        self.content: Json = self._convert(self._compose(read_text(path)), (), 0)

    def describe(self, location: Location, message: str) -> str:
        """`FILE:LINE: FIELD: MESSAGE`. A field that is missing has the line of its parent."""
        known = location
        while known not in self._lines:
            known = known[:-1]
        field = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in location)
        return ": ".join(filter(None, (f"{self.path}:{self._lines[known]}", field[1:], message)))

    def _compose(self, text: str) -> yaml.Node:
        with suppress(ValueError, RecursionError):
            json.loads(text)
            text = text.replace("\t", " ")  # JSON may be indented with tabs, and YAML may not
        try:
            nodes = [one for one in yaml.compose_all(text, yaml.SafeLoader) if one.value != ""]
        except yaml.MarkedYAMLError as error:
            # Its own text quotes the line, which may hold a secret.
            line = error.problem_mark.line + 1 if error.problem_mark else 1
            raise InvalidFile(f"{self.path}:{line}: Invalid syntax: {error.problem}.") from None
        except yaml.reader.ReaderError as error:
            line = text.count("\n", 0, error.position) + 1
            raise InvalidFile(f"{self.path}:{line}: Remove the control character.") from None
        except ValueError, OverflowError:
            raise InvalidFile(f"{self.path}: An escape sequence is not valid.") from None
        except RecursionError:
            raise InvalidFile(f"{self.path}: Nesting is limited to {MAX_DEPTH} levels.") from None
        if len(nodes) > 1:
            raise self._error(nodes[1], "The file must hold only one document.")
        if not nodes or not isinstance(nodes[0], yaml.MappingNode):
            raise InvalidFile(f"{self.path}:1: Expected sections such as `buckets:` or `users:`.")
        return nodes[0]

    def _convert(self, node: yaml.Node, location: Location, depth: int) -> Any:
        self._check(node, depth)
        if isinstance(node, yaml.ScalarNode):
            return _scalar(node.tag.rpartition(":")[2], self._text(node))
        if isinstance(node, yaml.MappingNode):
            return dict(self._items(node, location, depth + 1))
        items = []
        for index, item in enumerate(node.value):
            self._lines[*location, index] = item.start_mark.line + 1
            items.append(self._convert(item, (*location, index), depth + 1))
        return items

    def _items(self, node: yaml.Node, location: Location, depth: int) -> Iterator[tuple[str, Any]]:
        """Those of a merge key (`<<`) come first, so that the mapping's own replace them."""
        seen = set()
        for key, value in sorted(node.value, key=lambda pair: not pair[0].tag.endswith(":merge")):
            if key.tag.endswith(":merge"):
                for base in value.value[::-1] if isinstance(value, yaml.SequenceNode) else [value]:
                    if not isinstance(base, yaml.MappingNode):
                        raise self._error(key, "Only mappings can be merged.")
                    yield from self._convert(base, location, depth).items()
                continue
            if (name := self._text(key)) in seen:
                raise self._error(key, f"{name} is given twice.")
            seen.add(name)
            self._lines[*location, name] = key.start_mark.line + 1
            yield name, self._convert(value, (*location, name), depth)

    def _check(self, node: yaml.Node, depth: int) -> None:
        self._values += 1
        if depth > MAX_DEPTH:
            raise self._error(node, f"Nesting is limited to {MAX_DEPTH} levels.")
        if self._values > MAX_VALUES or self._characters > MAX_BYTES:
            raise self._error(node, "With its aliases expanded, the file is too large.")
        if not _STANDARD_TAG.fullmatch(node.tag):
            raise self._error(node, "Tags are not supported. Quote a value that starts with `!`.")

    def _text(self, node: yaml.Node) -> str:
        if isinstance(node.value, str) and "\0" not in node.value:
            self._characters += len(node.value)
            with suppress(UnicodeError):
                # JSON escapes a character above U+FFFF as two surrogates.
                return node.value.encode("utf-16", "surrogatepass").decode("utf-16")
        raise self._error(node, "Expected valid text.")

    def _error(self, node: yaml.Node, message: str) -> InvalidFile:
        return InvalidFile(f"{self.path}:{node.start_mark.line + 1}: {message}")


def _scalar(kind: str, text: str) -> Any:
    """`no`, `007`, `1.10` and dates stay text. The field that takes them knows their type."""
    if kind == "null":
        return None
    if kind == "bool" and text.lower() in ("true", "false"):
        return text.lower() == "true"
    if kind in ("int", "float") and _NUMBER.fullmatch(text) and str(json.loads(text)) == text:
        return json.loads(text)
    return text
