"""The parameters of account and container listings, and their three formats."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from xml.sax.saxutils import escape, quoteattr

import orjson

from objects.services.containers.containers import ListQuery
from objstore_api.swift.request import Request, is_true
from objstore_api.swift.response import Response
from objstore_core.base.errors import NotAcceptable, PreconditionFailed

LIMIT = 10_000
PLAIN, JSON, XML = "text/plain", "application/json", "application/xml"

# An object or container, or else `{"subdir": prefix}`.
Item = dict[str, str | int]

_FORMATS = {"plain": PLAIN, "json": JSON, "xml": XML}
_OFFERED = (PLAIN, JSON, XML, "text/xml")


def parse_query(request: Request) -> ListQuery:
    """As in Swift, a limit that is not a number is ignored."""
    query, limit = request.query, LIMIT
    if (text := query.get("limit", "")).isdecimal():
        if len(text) > 9 or int(text) > LIMIT:
            raise PreconditionFailed(f"Maximum limit is {LIMIT}")
        limit = int(text)
    prefix, delimiter = query.get("prefix"), query.get("delimiter")
    path = query.get("path") if request.container else None
    if path is not None:
        prefix, delimiter = path and path.rstrip("/") + "/", "/"
    return ListQuery(
        limit=limit,
        prefix=prefix,
        delimiter=delimiter,
        marker=query.get("marker", ""),
        end_marker=query.get("end_marker", ""),
        reverse=is_true(query.get("reverse")),
        only_objects=path is not None,
    )


def media_type(request: Request) -> str:
    """From `format=`, or else the best match of the Accept header."""
    if name := request.query.get("format"):
        return _FORMATS.get(name.lower(), PLAIN)
    best, best_quality = None, 0.0
    for choice in (request.headers.get("accept") or "*/*").lower().split(","):
        wanted, *parameters = (part.strip() for part in choice.split(";"))
        try:
            quality = next((float(one[2:]) for one in parameters if one.startswith("q=")), 1.0)
        except ValueError:
            continue
        for offered in _OFFERED:
            if quality > best_quality and wanted in (offered, "*/*", f"{offered.split('/')[0]}/*"):
                best, best_quality = offered, quality
    if best is None:
        raise NotAcceptable()
    return best


def render(request: Request, headers: dict[str, str], items: Sequence[Item]) -> Response:
    kind = media_type(request)
    headers["content-type"] = f"{kind}; charset=utf-8"
    if request.method == "HEAD" or (kind == PLAIN and not items):
        return Response(204, headers)
    if kind == JSON:
        return Response(200, headers, orjson.dumps(items))
    if kind == PLAIN:
        text = "".join(f"{item.get('name') or item['subdir']}\n" for item in items)
    else:
        root, element = ("container", "object") if request.container else ("account", "container")
        name = quoteattr(request.container or request.account)
        text = f'<?xml version="1.0" encoding="UTF-8"?>\n<{root} name={name}>'
        text += "".join(_xml(element, item) for item in items) + f"</{root}>"
    return Response(200, headers, text.encode())


def listed_time(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%f")


def xml_text(value: object) -> str:
    return escape(str(value), {"\r": "&#13;"})


def _xml(element: str, item: Item) -> str:
    if (prefix := item.get("subdir")) is not None:
        return f"<subdir name={quoteattr(str(prefix))}><name>{xml_text(prefix)}</name></subdir>"
    fields = "".join(f"<{name}>{xml_text(value)}</{name}>" for name, value in item.items())
    return f"<{element}>{fields}</{element}>"
