"""Sends a person who has opened the S3 port in a browser to the dashboard."""

from __future__ import annotations

import re

from objstore_api.s3.wire import Call, Reply
from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied, NoSuchBucket, StoreError

_HOST = re.compile(r"([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\])(?::\d+)?")
_MINIO_PAGES = (b"/login", b"/browser", b"/minio", b"/minio/login")


def redirect(call: Call, error: StoreError) -> Reply | None:
    """In place of an error, so a bucket of one of these names is served as before."""
    sent = call.headers
    is_browser = "text/html" in sent.get("accept", "") and "Mozilla" in sent.get("user-agent", "")
    if not is_browser or call.method != "GET" or call.query or "authorization" in sent:
        return None
    is_root = isinstance(error, AccessDenied) and call.raw_path == b"/" and not call.bucket
    is_page = isinstance(error, NoSuchBucket) and call.raw_path.rstrip(b"/") in _MINIO_PAGES
    if not (is_root or is_page) or not (host := _HOST.fullmatch(call.host)):
        return None
    console, scheme = config().console, "https" if config().tls.cert_file else "http"
    url = console.url.rstrip("/") or f"{scheme}://{host[1]}:{console.port}"
    return Reply(307, [(b"location", f"{url}/ui/".encode()), (b"cache-control", b"no-store")])
