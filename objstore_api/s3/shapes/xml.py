"""Reading and writing the XML of S3.

Here: a small tree parser for request bodies and the few functions that print answers.
Not here: what any document means (objstore_api.s3.shapes).

Promise: a request body with a DTD, an entity of its own, more than 8 MiB, 100,000 elements or ten
levels is `MalformedXML`. What is printed is well formed for every key that XML can carry at all:
control characters leave as character references, never raw.
"""

import re
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import NoReturn
from xml.parsers import expat

from objstore_core.base.errors import MalformedXML, OperationNotImplemented

NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"
# A thousand keys to delete may have 1,024 bytes each, and an `&` is written with five.
MAX_BYTES = 8 << 20
# A Complete of ten thousand parts with their checksums has fewer.
MAX_ELEMENTS = 100_000
MAX_DEPTH = 10
TOO_LARGE = f"The XML body is too large; the limit is {MAX_BYTES >> 20} MiB ({MAX_BYTES} bytes)."
# Elements that only MinIO has, in versioning and lifecycle documents.
_OF_MINIO = frozenset(
    (
        "AllVersionsExpiration", "DelMarkerExpiration", "ExcludeFolders", "ExcludedPrefixes",
        "ExpiredObjectAllVersions", "PurgeOnDelete",
    )
)  # fmt: skip
HEAD = '<?xml version="1.0" encoding="UTF-8"?>\n'

_SPECIAL = re.compile('[&<>"\x00-\x1f\x7f-\x9f\u2028\ud800-\udfff\ufffe\uffff]')
_IMPOSSIBLE = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")
_NAMED = {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;"}


def escape(text: str) -> str:
    """Return `text` as XML character data, U+FFFD where XML 1.0 cannot say a character at all: not
    even a reference to it is allowed, and one of them would make the whole answer unreadable.
    """
    if _SPECIAL.search(text) is None:
        return text
    return text.translate(_WRITTEN)


def can_hold(text: str) -> bool:
    """Whether XML 1.0 can say `text`: of some characters it allows not even a reference."""
    return _IMPOSSIBLE.search(text) is None


def _reference(code: int) -> str:
    if _IMPOSSIBLE.match(chr(code)):
        return "\N{REPLACEMENT CHARACTER}"
    return _NAMED.get(chr(code)) or f"&#x{code:X};"


# How each of `_SPECIAL` is written.
_WRITTEN = {
    code: _reference(code)
    for code in (
        *map(ord, _NAMED), *range(0x20), *range(0x7F, 0xA0), 0x2028, *range(0xD800, 0xE000),
        0xFFFE, 0xFFFF,
    )
}  # fmt: skip


def element(name: str, value: str | int | bool | None) -> str:
    """Print one element holding text; None prints nothing at all."""
    if value is None:
        return ""
    if value is True or value is False:
        return f"<{name}>{'true' if value else 'false'}</{name}>"
    if isinstance(value, int):
        return f"<{name}>{value}</{name}>"
    return f"<{name}>{escape(value)}</{name}>" if value else f"<{name}></{name}>"


def document(root: str, inside: str | Iterable[str]) -> bytes:
    """Print a whole answer: declaration, root in the S3 namespace, already printed children."""
    body = inside if isinstance(inside, str) else "".join(inside)
    return f'{HEAD}<{root} xmlns="{NAMESPACE}">{body}</{root}>'.encode()


def timestamp(moment: datetime) -> str:
    """Print a time the way S3 documents do: milliseconds and Z."""
    return f"{moment.astimezone(UTC).isoformat(timespec='milliseconds')[:23]}Z"


def stamp(text: str) -> str:
    """Print a time given as text in UTC, `2026-01-31 12:00:00` with or without a fraction."""
    if len(text) == 19:
        return f"{text[:10]}T{text[11:]}.000Z"
    return f"{text[:10]}T{text[11:23]:0<12}Z"


class Node:
    """One element of a request body, without its namespace."""

    __slots__ = ("attributes", "children", "name", "text")

    def __init__(self, name: str, attributes: dict[str, str]) -> None:
        self.name = name
        self.attributes = attributes
        self.text = ""
        self.children: list[Node] = []

    def all(self, name: str) -> "list[Node]":
        """Return the children called `name`, in order."""
        return [child for child in self.children if child.name == name]

    def child(self, name: str) -> "Node | None":
        """Return the only child called `name`, None when there is none."""
        found = self.all(name)
        if len(found) > 1:
            raise MalformedXML(f"<{self.name}> has more than one <{name}> element.")
        return found[0] if found else None

    def value(self, name: str) -> str | None:
        """Return the text of the only child called `name`, None when there is none."""
        node = self.child(name)
        if node is None:
            return None
        if node.children:
            raise MalformedXML(f"<{name}> must contain text, not elements.")
        return node.text

    def required(self, name: str) -> str:
        """Return the text of the child called `name`, which has to be there."""
        text = self.value(name)
        if text is None:
            raise MalformedXML(f"<{self.name}> needs a <{name}> element.")
        return text

    def only(self, *names: str) -> None:
        """Refuse children of any other name."""
        for child in self.children:
            if child.name not in names:
                if child.name in _OF_MINIO:
                    raise OperationNotImplemented(f"MinIO's <{child.name}> is not implemented.")
                raise MalformedXML(f"<{child.name:.64}> is not allowed in <{self.name}>.")


def parse(body: bytes, root: str, *aliases: str) -> Node:
    """Read a request body whose root element has to be `root` or one of `aliases`."""
    if not body:
        raise MalformedXML(f"The request body is empty; expected a <{root}> document.")
    if len(body) > MAX_BYTES:
        raise MalformedXML(TOO_LARGE)
    tree = _Builder().build(body)
    if tree.name != root and tree.name not in aliases:
        raise MalformedXML(f"The root element is <{tree.name:.64}>; expected <{root}>.")
    return tree


class _Builder:
    """Turns expat's events into nodes, refusing what a request may not hold."""

    def __init__(self) -> None:
        self.stack: list[Node] = []
        self.texts: list[list[str]] = []
        self.root: Node | None = None
        self.elements = 0

    def build(self, body: bytes) -> Node:
        parser = expat.ParserCreate()
        parser.buffer_text = True
        parser.StartElementHandler = self._start
        parser.EndElementHandler = self._end
        parser.CharacterDataHandler = self._characters
        parser.StartDoctypeDeclHandler = _refuse
        parser.EntityDeclHandler = _refuse
        parser.ExternalEntityRefHandler = _refuse
        try:
            parser.Parse(body, True)
        except (expat.ExpatError, ValueError, LookupError) as error:
            raise MalformedXML(f"The XML is not well-formed: {error!s:.200}.") from error
        if self.root is None:
            raise MalformedXML("The XML has no root element.")
        return self.root

    def _start(self, name: str, attributes: dict[str, str]) -> None:
        self.elements += 1
        if len(self.stack) >= MAX_DEPTH:
            raise MalformedXML(f"The XML is nested too deeply; the limit is {MAX_DEPTH} levels.")
        if self.elements > MAX_ELEMENTS:
            raise MalformedXML(f"The XML has too many elements; the limit is {MAX_ELEMENTS}.")
        node = Node(name.rpartition(":")[2], attributes)
        if self.stack:
            self.stack[-1].children.append(node)
        else:
            self.root = node
        self.stack.append(node)
        self.texts.append([])

    def _end(self, name: str) -> None:
        node = self.stack.pop()
        pieces = self.texts.pop()
        if node.children:
            # Text between elements is layout; a document with words there means something else.
            if "".join(pieces).strip():
                raise MalformedXML(f"<{node.name:.64}> mixes text and elements.")
        else:
            node.text = "".join(pieces)

    def _characters(self, text: str) -> None:
        if self.texts:
            self.texts[-1].append(text)


def _refuse(*_: object) -> NoReturn:
    raise MalformedXML("Document type and entity declarations are not allowed.")
