"""Which cell of a namespace serves a call of a REST resource."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache
from typing import Any

from rest_framework.permissions import SAFE_METHODS

from objects import blocking
from objects.store import Store
from objstore_api.rest.router import ROUTES
from objstore_api.rest.views import ApiView
from objstore_core.base import namespace
from objstore_features.namespace import locating
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import Destination, router_of

# The first step of the paths whose changes the directory makes, and the exceptions.
_IDENTITIES = frozenset(
    {"tenants", "users", "access-keys", "app-keys", "tokens", "console-accounts", "iam", "ssh-keys",
     "identity-sources", "identity-mappings"}
)  # fmt: skip
_LOCAL_TO_A_CELL = frozenset({"tenants/<str:tenant>/drive-group"})
# These name their bucket in the body.
_BY_BODY = frozenset({"presign", "uploads", "concurrent-upload/initiate", "explain", "batch"})


def destination(
    here: Membership,
    resource: type[ApiView],
    method: str,
    arguments: Mapping[str, Any],
    body: Callable[[], Any],
    *,
    is_authenticated: Callable[[], bool] = lambda: True,
) -> Destination:
    """`body` gives the parsed body, and is called only if the route needs it."""
    pattern, own = _patterns().get(resource, ""), Destination(here.cell)
    if pattern.partition("/")[0] in _IDENTITIES and pattern not in _LOCAL_TO_A_CELL:
        return (
            own if method in SAFE_METHODS else Destination(here.directory, changes_identities=True)
        )
    if "upload_id" in arguments or "batch_id" in arguments:
        if not is_authenticated():
            return own
        return locating.of_id(here, arguments.get("upload_id"), arguments.get("batch_id"))
    name = arguments.get("bucket") or (_bucket_in(body()) if pattern in _BY_BODY else None)
    if not isinstance(name, str):
        return own
    if (found := of_bucket(here, name)) is not None:
        return found.for_resource(pattern.split("/"))
    if pattern == "buckets/<str:bucket>" and method == "PUT":
        region = given.get("region") if isinstance(given := body(), dict) else None
        return blocking.call(_of_new_bucket, here, region if isinstance(region, str) else None)
    return own


def of_bucket(here: Membership, name: str) -> Destination | None:
    if (request := namespace.forwarded.get()) is not None and request.bucket == name:
        return Destination(here.cell, name)
    return blocking.call(_of_bucket, here, name)


async def _of_bucket(store: Store, here: Membership, name: str) -> Destination | None:
    router = router_of(store)
    router.follow(here)
    return await router.of_bucket(here, name)


async def _of_new_bucket(store: Store, here: Membership, region: str | None) -> Destination:
    return await router_of(store).of_new_bucket(here, region)


def _bucket_in(body: Any) -> object:
    """A list of batch items runs where its first item writes."""
    if not isinstance(body, dict):
        return None
    if isinstance(items := body.get("operations"), list) and items and isinstance(items[0], dict):
        return items[0].get("dest_bucket") or items[0].get("bucket")
    return body.get("bucket")


@cache
def _patterns() -> dict[type[ApiView], str]:
    return {route.view: route.pattern for route in ROUTES}
