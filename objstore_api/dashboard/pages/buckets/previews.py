"""Previews of JSON and PDF, and the limit on previews that keep a request's thread busy."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from itertools import accumulate
from threading import BoundedSemaphore

import msgspec
from django.http import HttpRequest
from django.http.response import HttpResponseBase

from objstore_api.dashboard.pages.buckets.downloads import DownloadView
from objstore_api.dashboard.router import page
from objstore_core.base.config import config
from objstore_core.base.errors import SlowDown

PDF = "application/pdf"
MAX_JSON_BYTES = 1 << 20
# Indentation multiplies the size of a document by its depth.
MAX_JSON_DEPTH = 32
MAX_FORMATTED_CHARS = 4 << 20
_JSON_STRING = re.compile(r'"(?:[^"\\]++|\\.)*+"')


def format_json(text: str) -> str | None:
    """Indent a document, keeping its numbers and member order. None if invalid or too deep."""
    try:
        compact = msgspec.json.format(text, indent=-1)
    except msgspec.DecodeError, RecursionError:
        return None
    brackets = re.findall(r"[\[\]{}]", _JSON_STRING.sub("", compact))
    if max(accumulate(1 if one in "[{" else -1 for one in brackets), default=0) > MAX_JSON_DEPTH:
        return None
    formatted = msgspec.json.format(compact, indent=2)
    return formatted if len(formatted) <= MAX_FORMATTED_CHARS else None


@cache
def _slots() -> BoundedSemaphore:
    return BoundedSemaphore(max(config().console.threads // 2, 1))


@contextmanager
def preview_slot(wait_s: float = 0) -> Iterator[None]:
    """Leave half of the console's threads to other requests. `SlowDown` if the rest are busy."""
    slots = _slots()
    if not slots.acquire(timeout=wait_s):
        raise SlowDown("The console is busy with other previews. Try again in a moment.")
    try:
        yield
    finally:
        slots.release()


@page("buckets/<str:bucket>/object/pdf/", "bucket_pdf")
class PdfView(DownloadView):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponseBase:
        """Whatever the object holds, the fixed type sends it to the browser's PDF viewer only."""
        response = super().get(request, bucket)
        response["Content-Type"] = PDF
        response["Content-Disposition"] = response["Content-Disposition"].replace(
            "attachment", "inline", 1
        )
        # Not `sandbox`, under which some browsers refuse to start their viewer.
        response["Content-Security-Policy"] = (
            "script-src 'none'; form-action 'none'; frame-ancestors 'self'"
        )
        response["X-Frame-Options"] = "SAMEORIGIN"
        return response
