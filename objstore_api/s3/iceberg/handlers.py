"""The catalog's endpoints. A handler returns its JSON document, or None for a 204."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import cache
from importlib import import_module
from os.path import commonpath
from typing import Any, NamedTuple
from urllib.parse import quote, unquote

from buckets.configuration.iceberg import require_library
from buckets.values import BucketView
from objstore_api.s3.iceberg.request import Request, field, identifier, namespace_of
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument, NoSuchNamespace
from objstore_features.iceberg import names, namespaces, relations, vending
from objstore_features.iceberg.files import Json
from objstore_features.iceberg.names import Name
from objstore_features.iceberg.relations import Loaded
from objstore_features.iceberg.state import Kind


class Route(NamedTuple):
    name: str
    method: str
    path: str
    handler: Callable[[Request], Awaitable[Json | None]]
    kind: Kind = "table"


async def get_config(request: Request) -> Json:
    warehouse = await namespaces.connect(*request.scope)
    return {
        "defaults": _storage(request, warehouse.bucket.region)
        | {"token-exchange-enabled": "false"},
        "overrides": {"prefix": warehouse.bucket.name},
        "endpoints": [f"{one.method} {one.path}" for one in ROUTES if "{prefix}" in one.path],
    }


async def list_namespaces(request: Request) -> Json:
    async def children(parent: str) -> list[Name]:
        name = namespace_of(parent) if parent else ()
        return await namespaces.children(*request.scope, "namespace", name)

    parent = request.call.query.get("parent", "")
    try:
        found = await children(parent)
    except NoSuchNamespace:
        found = await children(unquote(parent))  # PyIceberg escapes it twice
    page, token = request.page(found)
    return {"namespaces": page, "next-page-token": token}


async def create_namespace(request: Request) -> Json:
    name = tuple(field(request.body, "namespace", list[str]))
    properties = field(request.body, "properties", dict[str, str], {})
    properties = await namespaces.create(*request.scope, name, properties)
    return {"namespace": name, "properties": properties}


async def load_namespace(request: Request) -> Json:
    properties = await namespaces.load(*request.scope, request.name)
    return {"namespace": request.name, "properties": properties}


async def update_namespace(request: Request) -> Json:
    updates = field(request.body, "updates", dict[str, str], {})
    removals = field(request.body, "removals", list[str], [])
    return await namespaces.update(*request.scope, request.name, updates, removals)


async def drop_namespace(request: Request) -> None:
    await namespaces.drop(*request.scope, request.name)


async def list_relations(request: Request) -> Json:
    found = await namespaces.children(*request.scope, request.kind, request.name)
    page, token = request.page(found)
    identifiers = [{"namespace": name[:-1], "name": name[-1]} for name in page]
    return {"identifiers": identifiers, "next-page-token": token}


async def create(request: Request) -> Json:
    body, kind = request.body, request.kind
    name = (*request.name, field(body, "name", str))
    stage = kind == "table" and field(body, "stage-create", bool, False)
    commits = await asyncio.to_thread(_commits)
    return _result(request, await commits.create(*request.scope, kind, name, body, stage=stage))


async def register(request: Request) -> Json:
    body, commits = request.body, await asyncio.to_thread(_commits)
    loaded = await commits.register(
        *request.scope,
        request.kind,
        (*request.name, field(body, "name", str)),
        field(body, "metadata-location", str),
        overwrite=field(body, "overwrite", bool, False),
    )
    return _result(request, loaded)


async def exists(request: Request) -> None:
    await relations.require(*request.scope, request.kind, request.name)


async def load(request: Request) -> Json:
    wanted = request.choice("snapshots", "all", "refs")
    loaded = await relations.load(*request.scope, request.kind, request.name)
    if wanted == "refs" and (refs := loaded.metadata.get("refs")):
        ids = {one["snapshot-id"] for one in refs.values()}
        snapshots = loaded.metadata["snapshots"]
        loaded.metadata["snapshots"] = [one for one in snapshots if one["snapshot-id"] in ids]
    return _result(request, loaded)


async def load_credentials(request: Request) -> Json:
    """Java accepts exactly one credential."""
    prefix = request.call.query.get("location")
    warehouse, grant = await vending.renew(*request.scope, request.name, prefix)
    settings = _settings(request, warehouse.bucket, request.name, grant)
    shared = commonpath(grant.prefixes)
    credential = {"prefix": f"s3://{warehouse.bucket.name}/{shared}", "config": settings}
    return {"storage-credentials": [credential]}


async def commit(request: Request) -> Json:
    if request.body.get("identifier") and identifier(request.body, "identifier") != request.name:
        raise InvalidArgument("The identifier differs from the path.")
    return _pointer((await _commit(request, [(request.name, request.body)]))[0])


async def commit_transaction(request: Request) -> None:
    changes = field(request.body, "table-changes", list[Json])
    await _commit(request, [(identifier(one, "identifier"), one) for one in changes])


async def rename(request: Request) -> None:
    source, target = (identifier(request.body, side) for side in ("source", "destination"))
    await relations.rename(*request.scope, request.kind, source, target)


async def drop(request: Request) -> None:
    if request.kind == "table" and request.choice("purgeRequested", "false", "true") == "true":
        await relations.purge(*request.scope, request.name)
    else:
        await relations.drop(*request.scope, request.kind, request.name)


async def unregister(request: Request) -> Json:
    return _pointer(await relations.unregister(*request.scope, request.name))


async def _commit(request: Request, changes: list[tuple[Name, Json]]) -> list[Loaded]:
    commits = await asyncio.to_thread(_commits)
    wanted = [
        commits.Commit(
            name, field(one, "requirements", list[Json], []), field(one, "updates", list[Json])
        )
        for name, one in changes
    ]
    return list(await commits.commit(*request.scope, request.kind, wanted))


@cache
def _commits() -> Any:
    """Importing PyIceberg takes about a second, for which other requests must not wait."""
    require_library()
    return import_module("objstore_features.iceberg.commits")


def _pointer(loaded: Loaded) -> Json:
    """A staged table has no metadata file."""
    key, bucket = loaded.entry.metadata, loaded.warehouse.bucket.name
    located = {"metadata-location": names.uri(bucket, key)} if key else {}
    metadata = loaded.metadata
    if loaded.entry.kind == "table" and loaded.warehouse.state.is_in_conflict(loaded.entry):
        # Engines remove orphan files without a commit that the catalog could refuse.
        properties = (metadata.get("properties") or {}) | {"gc.enabled": "false"}
        metadata = metadata | {"properties": properties}
    return located | {"metadata": metadata}


def _result(request: Request, loaded: Loaded) -> Json:
    if request.kind == "view":
        return _pointer(loaded) | {"config": {}}
    bucket, scheme = loaded.warehouse.bucket, loaded.metadata["location"].partition(":")[0]
    credentials = [
        {
            "prefix": f"{scheme}://{bucket.name}/{prefix[:-1]}",
            "config": _settings(request, bucket, loaded.name, grant),
        }
        for grant in vending.grants(loaded.warehouse, loaded.name, loaded.entry)
        for prefix in grant.prefixes
    ]
    settings = credentials[0]["config"]
    return _pointer(loaded) | {"config": settings, "storage-credentials": credentials}


def _settings(request: Request, bucket: BucketView, name: Name, grant: vending.Grant) -> Json:
    """The endpoint names a location, which finds the table even after a rename."""
    parent, table = quote("\x1f".join(name[:-1])), quote(name[-1])
    path = f"v1/{bucket.name}/namespaces/{parent}/tables/{table}/credentials"
    location = quote(grant.prefixes[0], safe="")
    return _storage(request, bucket.region) | {
        "s3.access-key-id": grant.keys.access_key,
        "s3.secret-access-key": grant.keys.secret,
        "s3.session-token": grant.keys.token,
        "s3.session-token-expires-at-ms": str(grant.keys.expires * 1000),
        "client.refresh-credentials-endpoint": f"{path}?location={location}",
    }


def _storage(request: Request, region: str) -> dict[str, str]:
    """The client has reached the S3 port under this host name, whichever cell answers."""
    call, configured = request.call, config().s3.url.lower().rstrip("/")
    is_secure = call.secure or configured == f"https://{call.host.lower()}"
    is_secure = is_secure or call.headers.get("x-forwarded-proto") == "https"
    # ClickHouse appends the bucket's name directly, while other engines add a slash themselves.
    slash = "/" if call.headers.get("user-agent", "").startswith("ClickHouse") else ""
    return {
        "s3.endpoint": f"{'https' if is_secure else 'http'}://{call.host}{slash}",
        "s3.path-style-access": "true",
        "s3.region": region,
        "client.region": region,
    }


def _routes_of(kind: Kind, registration: str) -> list[Route]:
    noun, every, one = kind.title(), f"{_NAMESPACE}/{kind}s", f"{_NAMESPACE}/{kind}s/{{{kind}}}"
    return [
        Route(f"List{noun}s", "GET", every, list_relations, kind),
        Route(f"Create{noun}", "POST", every, create, kind),
        Route(f"Register{noun}", "POST", f"{_NAMESPACE}/{registration}", register, kind),
        Route(f"{noun}Exists", "HEAD", one, exists, kind),
        Route(f"Load{noun}", "GET", one, load, kind),
        Route(f"Update{noun}", "POST", one, commit, kind),
        Route(f"Drop{noun}", "DELETE", one, drop, kind),
        Route(f"Rename{noun}", "POST", f"/v1/{{prefix}}/{kind}s/rename", rename, kind),
    ]


_NAMESPACES = "/v1/{prefix}/namespaces"
_NAMESPACE = _NAMESPACES + "/{namespace}"
_TABLE = _NAMESPACE + "/tables/{table}"
ROUTES: list[Route] = [
    Route("GetConfig", "GET", "/v1/config", get_config),
    Route("ListNamespaces", "GET", _NAMESPACES, list_namespaces),
    Route("CreateNamespace", "POST", _NAMESPACES, create_namespace),
    Route("NamespaceExists", "HEAD", _NAMESPACE, load_namespace),
    Route("LoadNamespace", "GET", _NAMESPACE, load_namespace),
    Route("UpdateNamespace", "POST", f"{_NAMESPACE}/properties", update_namespace),
    Route("DropNamespace", "DELETE", _NAMESPACE, drop_namespace),
    *_routes_of("table", "register"),
    *_routes_of("view", "register-view"),
    Route("LoadCredentials", "GET", f"{_TABLE}/credentials", load_credentials),
    Route("UnregisterTable", "POST", f"{_TABLE}/unregister", unregister),
    Route("ReportMetrics", "POST", f"{_TABLE}/metrics", exists),
    Route("CommitTransaction", "POST", "/v1/{prefix}/transactions/commit", commit_transaction),
]
