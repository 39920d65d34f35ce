"""Fastly's purge of several surrogate keys."""

from __future__ import annotations

from collections.abc import Sequence

import orjson

from objstore_core.base import clock
from objstore_features.cdn import tags
from objstore_features.cdn.clients.http import Endpoint, PurgeFailed, request

API_URL = "https://api.fastly.com"
BATCH = 256


def purge(endpoint: Endpoint, targets: Sequence[tags.Target]) -> None:
    """A hard purge: after a soft one, Fastly may still serve the stale object."""
    keys = sorted({tags.of_target(one) for one in targets})
    answer = request(
        "POST",
        f"{endpoint.url}/service/{endpoint.resource_id}/purge",
        {
            "Fastly-Key": endpoint.credentials.api_token,
            "Content-Type": "application/json",
            "Accept": "application/json",
        },
        orjson.dumps({"surrogate_keys": keys}),
    )
    document = answer.json()
    # Success is an object with a purge id for each key.
    if answer.status != 200 or not document.keys() >= set(keys):
        reason = " ".join(str(document[name]) for name in ("msg", "detail") if document.get(name))
        until_reset_s = answer.number("fastly-ratelimit-reset") - clock.timestamp()
        raise PurgeFailed(
            f"Fastly answered {answer.status}: {reason or 'the keys were not purged'}",
            max(answer.number("retry-after"), until_reset_s) if answer.status == 429 else 0,
        )
