"""The client of each kind of CDN."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from objstore_features.cdn.clients import cloudflare, cloudfront, fastly, self_hosted
from objstore_features.cdn.clients.http import Endpoint, PurgeFailed
from objstore_features.cdn.credentials import Credentials
from objstore_features.cdn.models import Cdn
from objstore_features.cdn.tags import Target

_MAX_ERROR_LENGTH = 500


class Client(NamedTuple):
    """`batch` is the most targets in one request."""

    purge: Callable[[Endpoint, Sequence[Target]], None]
    batch: int
    default_url: str = ""
    check: Callable[[Endpoint], list[str]] | None = None


CLIENTS = {
    "varnish": Client(self_hosted.purge, self_hosted.BATCH),
    "nginx": Client(self_hosted.purge, self_hosted.BATCH),
    "cloudflare": Client(cloudflare.purge, cloudflare.BATCH, cloudflare.API_URL, cloudflare.check),
    "fastly": Client(fastly.purge, fastly.BATCH, fastly.API_URL),
    "cloudfront": Client(cloudfront.purge, cloudfront.BATCH, cloudfront.API_URL, cloudfront.check),
}


def batch_size(cdn: Cdn) -> int:
    """The most targets in one request to this CDN."""
    return cloudfront.TAG_BATCH if cdn.purge_by_tag else CLIENTS[cdn.kind].batch


def send(cdn: Cdn, url: str, targets: Sequence[Target]) -> None:
    """Purge one batch. The message of a `PurgeFailed` is safe to store and show."""
    endpoint = _endpoint(cdn, url)
    try:
        CLIENTS[cdn.kind].purge(endpoint, targets)
    except PurgeFailed as error:
        raise PurgeFailed(_shown(error, endpoint.credentials), error.retry_after_s) from None


def check(cdn: Cdn) -> list[str]:
    """Warnings about the provider's settings, or about why they could not be read."""
    if (check_settings := CLIENTS[cdn.kind].check) is None:
        return []
    endpoint = _endpoint(cdn, cdn.urls[0])
    try:
        return check_settings(endpoint)
    except PurgeFailed as error:
        return [f"The CDN's settings were not checked. {_shown(error, endpoint.credentials)}"]


def _endpoint(cdn: Cdn, url: str) -> Endpoint:
    credentials = Credentials.open(cdn.id, bytes(cdn.secret))
    return Endpoint(
        url=url, resource_id=cdn.resource_id, credentials=credentials, purge_by_tag=cdn.purge_by_tag
    )


def _shown(error: PurgeFailed, credentials: Credentials) -> str:
    reason = str(error)
    for secret in filter(None, (credentials.api_token, credentials.secret)):
        reason = reason.replace(secret, "(secret)")
    return "".join(one if one.isprintable() else " " for one in reason[:_MAX_ERROR_LENGTH])
