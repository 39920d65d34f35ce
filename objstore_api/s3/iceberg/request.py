"""The parts of a catalog request, checked for their types."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, TypeVar

import msgspec
import orjson

from objects.access.requester import Requester
from objects.store import Store
from objstore_api.s3.wire import Call
from objstore_core.base.errors import InvalidArgument
from objstore_features.iceberg import names
from objstore_features.iceberg.files import Json
from objstore_features.iceberg.names import Name
from objstore_features.iceberg.state import Kind

T = TypeVar("T")

MAX_BODY_BYTES = 4 << 20
MAX_DEPTH = 64
DEFAULT_PAGE = 1000


@dataclass(frozen=True)
class Request:
    call: Call
    # The first three arguments of every service.
    scope: tuple[Store, Requester, str]
    kind: Kind
    # The namespace, table or view in the path.
    name: Name
    body: Json

    def page(self, found: list[Name]) -> tuple[list[Name], str | None]:
        """A part of a sorted listing, and the next token. Without a token, it is all of it."""
        query = self.call.query
        if "pageToken" not in query:
            return found, None
        try:
            size = int(query.get("pageSize", DEFAULT_PAGE))
            after = bytes.fromhex(query["pageToken"]).decode()
        except ValueError:
            size, after = 0, ""
        if size < 1:
            raise InvalidArgument("pageSize must be positive, and pageToken from the last page.")
        rest = [name for name in found if name[-1] > after]
        return rest[:size], rest[size - 1][-1].encode().hex() if len(rest) > size else None

    def choice(self, parameter: str, *values: str) -> str:
        """The value of a query parameter, of which the first is the default."""
        if (value := self.call.query.get(parameter, values[0]).lower()) not in values:
            raise InvalidArgument(f"{parameter} must be {' or '.join(values)}.")
        return value


def field(document: Json, name: str, kind: type[T], default: T | None = None) -> T:
    """A field without a default is required."""
    value = document.get(name)
    try:
        return msgspec.convert(default if value is None else value, kind)
    except msgspec.ValidationError as error:
        raise InvalidArgument(f"Invalid {name}: {error}.") from None


def identifier(document: Json, name: str) -> Name:
    given = field(document, name, Json)
    return (*names.check(field(given, "namespace", list[str])), field(given, "name", str))


def namespace_of(text: str) -> Name:
    """Some clients escape the separator twice."""
    return names.check(text.replace("%1F", "\x1f").split("\x1f"))


def parse_body(body: bytes) -> Json:
    try:
        document = orjson.loads(body or b"{}")
    except ValueError:
        document = None
    if not isinstance(document, dict):
        raise InvalidArgument("The body must be a JSON object.")
    level: list[Any] = [document]
    for _ in range(MAX_DEPTH):
        values = (one.values() if isinstance(one, dict) else one for one in level)
        level = [one for inner in values for one in inner if isinstance(one, dict | list)]
    if level:
        raise InvalidArgument(f"The body is nested deeper than {MAX_DEPTH} levels.")
    return document
