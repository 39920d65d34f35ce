"""Reads request bodies as JSON of bounded size and depth."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterable
from typing import IO, Any

from rest_framework.exceptions import APIException, ParseError
from rest_framework.negotiation import BaseContentNegotiation
from rest_framework.parsers import BaseParser
from rest_framework.renderers import BaseRenderer
from rest_framework.request import Request

MAX_JSON_BYTES = 5 << 19
MAX_DEPTH = 16
MAX_VALUES = 50_000
_UNSTORABLE = re.compile("[\0\ud800-\udfff]")
_TOO_DEEP = f"it is nested deeper than {MAX_DEPTH} levels"


class BodyTooLarge(APIException):
    status_code = 413
    default_detail = f"A JSON body has at most {MAX_JSON_BYTES} bytes."


class BoundedJsonParser(BaseParser):
    """Accepts UTF-8 and UTF-16, with or without a byte order mark."""

    media_type = "application/json"

    def parse(self, stream: IO[Any], media_type: Any = None, parser_context: Any = None) -> Any:
        content = stream.read(MAX_JSON_BYTES + 1)
        if len(content) > MAX_JSON_BYTES:
            raise BodyTooLarge()
        try:
            document = json.loads(content, object_pairs_hook=_unique)
            _check(document)
        except RecursionError:
            raise ParseError(f"Invalid JSON: {_TOO_DEEP}.") from None
        except ValueError as error:
            raise ParseError(f"Invalid JSON: {error}.") from None
        return document


class AlwaysJson(BaseContentNegotiation):
    """Ignores Content-Type and Accept: `curl -d` labels JSON as a form."""

    def select_parser(self, request: Request, parsers: Iterable[BaseParser]) -> BaseParser:
        return next(iter(parsers))

    def select_renderer(
        self, request: Request, renderers: Iterable[BaseRenderer], format_suffix: Any = None
    ) -> tuple[BaseRenderer, str]:
        return next(iter(renderers)), "application/json"


def _unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members: dict[str, Any] = {}
    for name, value in pairs:
        if name in members:
            raise ValueError(f"{name[:100]!a} appears twice in one object")
        members[name] = value
    return members


def _check(document: Any) -> None:
    level, count = [document], 0
    for _ in range(MAX_DEPTH + 1):
        count += len(level)
        if count > MAX_VALUES:
            raise ValueError(f"it has more than {MAX_VALUES} names and values")
        inner: list[Any] = []
        for value in level:
            if isinstance(value, dict):
                inner += [*value, *value.values()]
            elif isinstance(value, list):
                inner += value
            elif isinstance(value, str) and _UNSTORABLE.search(value):
                raise ValueError("a string contains NUL or an unpaired surrogate")
            elif isinstance(value, float) and not math.isfinite(value):
                raise ValueError("a number is not finite")
        if not inner:
            return
        level = inner
    raise ValueError(_TOO_DEEP)
