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


CLIENTS = {
    "varnish": Client(self_hosted.purge, self_hosted.BATCH),
    "nginx": Client(self_hosted.purge, self_hosted.BATCH),
    "cloudflare": Client(cloudflare.purge, cloudflare.BATCH, cloudflare.API_URL),
    "fastly": Client(fastly.purge, fastly.BATCH, fastly.API_URL),
    "cloudfront": Client(cloudfront.purge, cloudfront.BATCH, cloudfront.API_URL),
}


def send(cdn: Cdn, url: str, targets: Sequence[Target]) -> None:
    """Purge one batch. The message of a `PurgeFailed` is safe to store and show."""
    credentials = Credentials.open(cdn.id, bytes(cdn.secret))
    endpoint = Endpoint(url=url, resource_id=cdn.resource_id, credentials=credentials)
    try:
        CLIENTS[cdn.kind].purge(endpoint, targets)
    except PurgeFailed as error:
        reason = str(error)
        for secret in filter(None, (credentials.api_token, credentials.secret)):
            reason = reason.replace(secret, "(secret)")
        shown = "".join(one if one.isprintable() else " " for one in reason[:_MAX_ERROR_LENGTH])
        raise PurgeFailed(shown, error.retry_after_s) from None
