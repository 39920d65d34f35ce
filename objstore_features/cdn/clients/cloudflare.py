"""Cloudflare's purge by cache tag."""

from __future__ import annotations

from collections.abc import Sequence

import orjson

from objstore_features.cdn import tags
from objstore_features.cdn.clients.http import Endpoint, PurgeFailed, request

API_URL = "https://api.cloudflare.com/client/v4"
BATCH = 100
# The free plan allows five requests a minute.
_RATE_LIMITED_WAIT_S = 12


def purge(endpoint: Endpoint, targets: Sequence[tags.Target]) -> None:
    """Cloudflare can report a failure in a response with status 200."""
    answer = request(
        "POST",
        f"{endpoint.url}/zones/{endpoint.resource_id}/purge_cache",
        {
            "Authorization": f"Bearer {endpoint.credentials.api_token}",
            "Content-Type": "application/json",
        },
        orjson.dumps({"tags": sorted({tags.of_target(one) for one in targets})}),
    )
    document = answer.json()
    if answer.status != 200 or document.get("success") is not True:
        errors = document.get("errors")
        listed = [one for one in errors if isinstance(one, dict)] if type(errors) is list else []
        reasons = "; ".join(f"{one.get('message')} ({one.get('code')})" for one in listed)
        wait_s = answer.number("retry-after") or _RATE_LIMITED_WAIT_S
        raise PurgeFailed(
            f"Cloudflare answered {answer.status}: {reasons or 'no reason given'}",
            wait_s if answer.status == 429 else 0,
        )


def check(endpoint: Endpoint) -> list[str]:
    """Warnings about the zone. They are not errors, since a cache rule can override the zone."""
    answer = request(
        "GET",
        f"{endpoint.url}/zones/{endpoint.resource_id}/settings/browser_cache_ttl",
        {"Authorization": f"Bearer {endpoint.credentials.api_token}"},
    )
    result = answer.json().get("result")
    ttl_s = result.get("value") if isinstance(result, dict) else None
    if answer.status != 200 or not isinstance(ttl_s, int):
        return [
            f"The zone's Browser Cache TTL was not checked: Cloudflare answered {answer.status}."
            " Give the token Zone Settings Read, or check that it is Respect Existing Headers."
        ]
    if ttl_s == 0:
        return []
    return [
        f"The zone's Browser Cache TTL lets browsers keep purged objects for {ttl_s} s. Set it to"
        " Respect Existing Headers, unless a cache rule does that for the buckets' host names."
    ]
