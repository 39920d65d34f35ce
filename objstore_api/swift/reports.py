"""The body that tells the outcome of a request on several objects."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from urllib.parse import quote

import orjson

from objstore_api.swift import listings
from objstore_api.swift.request import Request
from objstore_core.base.errors import NotAcceptable


def media_type(request: Request) -> str:
    try:
        return listings.media_type(request)
    except NotAcceptable:
        return listings.PLAIN


def render(
    kind: str, root: str, fields: Mapping[str, str | int], errors: Sequence[tuple[str, str]]
) -> bytes:
    """`errors` are paths, each with its status line or reason. `root` names the XML element."""
    errors = [(quote(path), reason) for path, reason in errors]
    if kind == listings.JSON:
        return orjson.dumps({**fields, "Errors": errors})
    if kind == listings.PLAIN:
        lines = [f"{name}: {value}" for name, value in sorted(fields.items())]
        lines += ["Errors:", *(f"{path}, {reason}" for path, reason in errors), ""]
        return "\n".join(lines).encode()
    text = listings.xml_text
    tags = {name.lower().replace(" ", "_"): value for name, value in sorted(fields.items())}
    lines = [f"<{root}>", *(f"<{tag}>{text(value)}</{tag}>" for tag, value in tags.items())]
    lines.append("<errors>")
    for path, reason in errors:
        lines.append(f"<object><name>{text(path)}</name><status>{text(reason)}</status></object>")
    return "\n".join([*lines, "</errors>", f"</{root}>", ""]).encode()
