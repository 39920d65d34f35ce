"""Public host names: their form, and which of them belong to the store itself."""

from __future__ import annotations

import re
from urllib.parse import urlsplit

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument

_LABEL = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_HOST = re.compile(rf"(?:{_LABEL}\.)+(?![0-9]+$){_LABEL}")


def parse(text: str, field: str) -> str:
    """A DNS name as browsers send it: in lower case, in ASCII and without a final dot."""
    try:
        host = text.strip().lower().removesuffix(".").encode("idna").decode()
    except UnicodeError:
        host = ""
    if len(host) > 253 or not _HOST.fullmatch(host):
        raise InvalidArgument(
            "Give a DNS name such as cdn.example.net, without a scheme, port or path.", field=field
        )
    return host


def require_not_the_stores(host: str, bucket: str) -> None:
    """Refuse a name of the S3 API or the console, or one that means another bucket there."""
    settings = config()
    s3, console, websites = settings.s3, settings.console, settings.websites
    named = [urlsplit(s3.url).hostname, urlsplit(console.url).hostname, s3.host, console.host]
    own = {name.lower().lstrip(".") for name in (*named, *console.allowed_hosts) if name}
    own |= {name.lower() for name in websites.hosts} - {bucket}
    domains = {domain.lower() for domain in (*s3.domains, *websites.domains)}
    is_below = any(host.endswith(f".{domain}") for domain in domains)
    if host in own | domains or (is_below and host not in {f"{bucket}.{one}" for one in domains}):
        raise InvalidArgument(f"{host} is one of the store's own host names.", field="host")
