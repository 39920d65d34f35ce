"""The table of routes. URL patterns, the OpenAPI document and the access tests derive from it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

from django.urls import URLPattern, path, register_converter
from django.urls.converters import StringConverter

from objstore_api.rest.views import ApiView

V = TypeVar("V", bound=type[ApiView])

PREFIX = "api/v1/"


class _KeyConverter(StringConverter):
    # Unlike Django's `path`, this matches line breaks.
    regex = r"[\s\S]+"


class _KeyIdConverter(StringConverter):
    # The first root key's id may contain slashes.
    regex = ".+"

    def to_python(self, value: str) -> str:
        if value.removesuffix("/").endswith(("/rotate", "/limits")):
            raise ValueError("This is the path of a subresource.")
        return value


register_converter(_KeyConverter, "key")
register_converter(_KeyIdConverter, "keyid")


@dataclass(frozen=True)
class Route:
    pattern: str
    view: type[ApiView]
    alias: bool

    def canonical(self) -> URLPattern:
        return path(PREFIX + self.pattern, self.view.as_view(), name=self.view.resource_name())

    def variants(self) -> list[URLPattern]:
        """The other spellings: with a trailing slash, and without the prefix."""
        prefixes = (PREFIX, "") if self.alias else (PREFIX,)
        endings = ("",) if "<key:" in self.pattern else ("", "/")
        spellings = [start + self.pattern + end for start in prefixes for end in endings]
        return [path(spelling, self.view.as_view()) for spelling in spellings[1:]]


ROUTES: list[Route] = []


def route(pattern: str, *, alias: bool = False) -> Callable[[V], V]:
    """Serve a view at `/api/v1/PATTERN`, in the syntax of Django's `path`, with no trailing slash.

    `<key:key>` matches an object key. Bucket routes and those with `alias` are also at `/PATTERN`.
    """

    def register(view: V) -> V:
        ROUTES.append(Route(pattern, view, alias or pattern.startswith("buckets")))
        return view

    return register
