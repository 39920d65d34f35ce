"""Swift's CORS, which a container's `Access-Control-*` metadata configures."""

from __future__ import annotations

from objects.services.containers import containers
from objects.store import Store
from objstore_api.swift.request import Request
from objstore_api.swift.response import Response
from objstore_core.base.errors import AccessDenied

_METHODS = ("HEAD", "GET", "PUT", "POST", "COPY", "DELETE", "OPTIONS")
_EXPOSED = ("etag", "x-timestamp", "x-trans-id", "x-openstack-request-id")
_METADATA = ("x-object-meta-", "x-container-meta-")


async def options(request: Request, store: Store) -> Response:
    headers = {"allow": ", ".join(_METHODS)}
    if "origin" not in request.headers:
        return Response(200, headers)
    settings = await _settings(request, store)
    allowed = _allow_origin(request, settings)
    if not allowed or request.headers.get("access-control-request-method") not in _METHODS:
        raise AccessDenied("The container does not allow this origin or method.")
    headers |= allowed | {"access-control-allow-methods": headers["allow"]}
    if wanted := request.headers.get("access-control-request-headers"):
        headers["access-control-allow-headers"] = wanted
        headers["vary"] = "Origin, Access-Control-Request-Headers"
    if max_age := settings.get("access-control-max-age"):
        headers["access-control-max-age"] = max_age
    return Response(200, headers)


async def add_headers(request: Request, store: Store, response: Response) -> None:
    """For a request with an Origin header, other than a preflight."""
    settings = await _settings(request, store)
    if allowed := _allow_origin(request, settings):
        exposed = [*_EXPOSED, *(name for name in response.headers if name.startswith(_METADATA))]
        exposed += settings.get("access-control-expose-headers", "").replace(",", " ").split()
        response.headers |= allowed | {"access-control-expose-headers": ", ".join(exposed)}


async def _settings(request: Request, store: Store) -> dict[str, str]:
    if request.tenant_id is None or not request.container:
        return {}
    return await containers.cors_settings(store, request.tenant_id, request.container)


def _allow_origin(request: Request, settings: dict[str, str]) -> dict[str, str]:
    origin, origins = request.headers["origin"], settings.get("access-control-allow-origin", "")
    if "*" in origins.split():
        return {"access-control-allow-origin": "*"}
    if origin in origins.split():
        return {"access-control-allow-origin": origin, "vary": "Origin"}
    return {}
