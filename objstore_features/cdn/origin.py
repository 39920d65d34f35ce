"""Requests that a CDN makes to fill its cache: who sent them, and how long it may keep the answer.

The origin credential grants no right of its own. It selects the bucket of a host name, which is
then read anonymously or as the signer of a link.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from uuid import UUID

from objects.store import Store
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import AccessDenied
from objstore_features.cdn import links, tags
from objstore_features.cdn.cacheability import NOT_SHARED
from objstore_features.cdn.clients import cloudfront
from objstore_features.cdn.credentials import SELF_HOSTED, Credentials, are_equal
from objstore_features.cdn.links import Link

# `TOKEN`, or `TOKEN ADDRESS SCHEME` from an edge that describes its visitor.
HEADER = "x-objstore-cdn"
MAX_TTL_S = 31_536_000

_ATTACHMENT = """
SELECT a.bucket_id, a.bucket, a.ttl_s, c.id, c.kind, c.secret, c.purge_by_tag
FROM cdn_attachment a JOIN cdn c ON c.id = a.cdn_id WHERE a.host = %s
"""
_FORBIDS_CACHING = re.compile(r"\b(private|no-store|no-cache)\b")
# Without this, an edge serves an expired copy for as long as the store is failing.
_NEVER_STALE = "stale-if-error=0"
_REPLACED = re.compile("s-maxage|stale-if-error", re.IGNORECASE)
_LIFETIMES = [re.compile(rf'\b{name}\s*=\s*"?([0-9]{{1,20}})') for name in ("s-maxage", "max-age")]


@dataclass(kw_only=True, slots=True)
class Fill:
    """An authenticated request of an edge. `path` is decoded, and lacks the first slash."""

    kind: str
    host: str
    path: str
    bucket_id: UUID
    bucket: str
    default_ttl_s: int
    link: Link | None
    # Empty and None if the edge does not say.
    visitor_address: str
    is_secure: bool | None
    purge_by_tag: bool = False


async def authenticate(store: Store, header: str, host: str, path: str, token: str | None) -> Fill:
    """Check the origin credential in `header`, and a link's `token` if there is one."""
    host = host.lower().partition(":")[0]
    given, address, scheme = [*header.split(" "), "", ""][:3]
    row = await store.lanes.fetch_one(MISC, _ATTACHMENT, (host,)) if host.isprintable() else None
    refusal = AccessDenied("No bucket has this host name, or the CDN's secret is wrong.")
    if row is None:
        raise refusal
    bucket_id, bucket, ttl_s, cdn_id, kind, sealed, purge_by_tag = row
    credentials = Credentials.open(cdn_id, sealed)
    if not are_equal(given, credentials.origin_token(kind)):
        raise refusal
    return Fill(
        kind=kind,
        host=host,
        path=path,
        bucket_id=bucket_id,
        bucket=bucket,
        default_ttl_s=ttl_s,
        link=None if token is None else links.verify(credentials, bucket_id, host, path, token),
        visitor_address=_address(address),
        is_secure=scheme == "https" if scheme else None,
        purge_by_tag=purge_by_tag,
    )


def response_headers(
    fill: Fill, raw_target: str, shareable: Mapping[str, str] | None, max_ttl_s: int
) -> dict[str, str]:
    """The headers that direct the edge. `shareable` has the stored headers of an object that may
    be cached, and is None for every other response.
    """
    keys = tags.of_response(fill.host, fill.path)
    headers = {"surrogate-key": " ".join(keys), "cache-tag": ",".join(keys)}
    ttl_s = 0 if shareable is None else min(_ttl_s(fill, raw_target, shareable), max_ttl_s)
    if shareable is None or ttl_s <= 0:
        # CloudFront reads only Cache-Control.
        is_stored = (
            shareable is None or "no-store" not in shareable.get("cache-control", "").lower()
        )
        control = "private, no-cache" if is_stored else "private, no-store"
        if fill.kind == "cloudfront":
            control += f", {_NEVER_STALE}"
        return headers | NOT_SHARED | {"cache-control": control}
    if fill.link is not None:
        # One copy serves links with different expiries, so browsers must ask the edge each time.
        control = "private, no-cache"
    else:
        # No purge reaches a browser, so it keeps only what the object's owner allowed.
        control = shareable.get("cache-control", "max-age=0")
        if fill.kind == "cloudfront":
            others = [one.strip() for one in control.split(",") if not _REPLACED.search(one)]
            control = ", ".join([*others, f"s-maxage={ttl_s}", _NEVER_STALE])
    return headers | {
        "cache-control": control,
        "surrogate-control": f"max-age={ttl_s}",
        "cloudflare-cdn-cache-control": f"max-age={ttl_s}, {_NEVER_STALE}",
        "x-accel-expires": str(ttl_s),
    }


def _ttl_s(fill: Fill, raw_target: str, stored: Mapping[str, str]) -> int:
    is_purged_by_path = fill.kind == "cloudfront" and not fill.purge_by_tag
    if is_purged_by_path and not cloudfront.can_invalidate(raw_target, fill.path):
        return 0
    ttl_s = _stored_ttl_s(stored, fill.default_ttl_s)
    if fill.link is None:
        return ttl_s
    if fill.kind not in SELF_HOSTED:
        return 0
    return int(min(ttl_s, config().cdn.signed_ttl_s, fill.link.expires - clock.timestamp()))


def _stored_ttl_s(stored: Mapping[str, str], default_s: int) -> int:
    control = stored.get("cache-control", "").lower()
    if _FORBIDS_CACHING.search(control):
        return 0
    for pattern in _LIFETIMES:
        if found := pattern.search(control):
            return int(found[1])
    if "expires" not in stored:
        return default_s
    try:
        return int(parsedate_to_datetime(stored["expires"]).timestamp() - clock.timestamp())
    except ValueError, OverflowError:
        return 0  # RFC 9111: an invalid date is in the past


def _address(text: str) -> str:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return ""
    return str(getattr(address, "ipv4_mapped", None) or address)
