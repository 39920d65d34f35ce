"""Purges of Varnish and nginx with the files in deploy/cdn, which share one protocol."""

from __future__ import annotations

from collections.abc import Sequence

from objstore_core.base import clock
from objstore_features.cdn import tags
from objstore_features.cdn.clients.http import Endpoint, PurgeFailed, request
from objstore_features.cdn.credentials import sign

# The keys fit in the 8 KiB that both programs allow for a header.
BATCH = 200


def purge(endpoint: Endpoint, targets: Sequence[tags.Target]) -> None:
    """The request is signed, so the secret never crosses the network."""
    keys, now = " ".join(sorted({tags.of_target(one) for one in targets})), int(clock.timestamp())
    signature = f"{now}.{sign(endpoint.credentials.secret, 'purge', now, keys)}"
    headers = {"Surrogate-Key": keys, "X-Objstore-Purge": signature}
    answer = request("PURGE", f"{endpoint.url}/", headers)
    if answer.status == 403:
        raise PurgeFailed(f"{endpoint.url} refused the purge. Check its secret and its clock.")
    # Any web server might answer 200.
    if answer.status != 200 or "x-objstore-purged" not in answer.headers:
        raise PurgeFailed(
            f"{endpoint.url} answered {answer.status} without purging."
            " Check that it runs the configuration from deploy/cdn, and read its log."
        )
