"""The links between the pages of a list.

Cursors only lead forward, so each link carries the cursors of the pages before it in `?trail=`.
"""

from __future__ import annotations

from typing import Any

from django.core.signing import BadSignature, Signer
from django.template import RequestContext

# Proxies limit the length of a URL. A longer trail forgets its oldest pages.
MAX_TRAIL_CHARS = 3000


def pager(context: RequestContext, next_cursor: str | None) -> dict[str, Any]:
    """Links that set `?cursor=` and keep the other parameters."""
    query = context.request.GET
    cursor = query.get("cursor", "")
    trail = _unpack(query.get("trail", "")) if cursor else []
    return {
        "query": query,
        "next_cursor": next_cursor,
        "next_trail": _pack([*trail, cursor]),
        "previous": trail and {"cursor": trail[-1] or None, "trail": _pack(trail[:-1])},
    }


def _pack(cursors: list[str]) -> str | None:
    while cursors:
        packed = Signer(salt="dashboard.paging").sign_object(cursors, compress=True)
        if len(packed) <= MAX_TRAIL_CHARS:
            return packed
        cursors = cursors[1:]
    return None


def _unpack(packed: str) -> list[str]:
    try:
        return list(Signer(salt="dashboard.paging").unsign_object(packed))
    except BadSignature:
        return []
