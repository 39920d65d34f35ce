"""The links between the pages of a list."""

from __future__ import annotations

from typing import Any

from django.template import RequestContext


def pager(context: RequestContext, next_cursor: str | None) -> dict[str, Any]:
    """Links that set `?cursor=` and keep the other parameters."""
    return {"query": context.request.GET, "next_cursor": next_cursor}
