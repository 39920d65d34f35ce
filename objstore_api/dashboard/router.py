"""The table of pages. URL patterns and the isolation tests derive from it."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from django.urls import URLPattern, path
from django.views import View

V = TypeVar("V", bound=type[View])

PAGES: list[URLPattern] = []


def page(pattern: str, name: str) -> Callable[[V], V]:
    """Serve a view at `/ui/PATTERN`, with the URL name `ui:NAME`."""

    def register(view: V) -> V:
        PAGES.append(path(pattern, view.as_view(), name=name))
        return view

    return register
