"""COPY, and PUT with X-Copy-From."""

from __future__ import annotations

from contextlib import aclosing
from dataclasses import replace
from urllib.parse import quote

from objects.access.requester import Requester
from objects.services import copy, other_cells
from objects.services.containers import accounts, containers, manifests
from objects.services.containers.updates import has_expired
from objects.services.large_objects.assembly import AssembledBody
from objects.services.other_cells import RemoteObject
from objects.services.versions import write
from objects.services.versions.read import Readable
from objects.store import Store
from objects.values import swift_headers
from objects.values.conditions import READ_HEADERS, judge_source, told_date
from objects.values.draft import Draft
from objstore_api.swift import object_headers, whole_segments
from objstore_api.swift.handlers import reading, writing
from objstore_api.swift.request import ACCOUNT_PREFIX, Request, decoded_path, is_true
from objstore_api.swift.response import Response
from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument, NoSuchKey, PreconditionFailed

_REDIRECT = "x-amz-website-redirect-location"


def as_put(request: Request) -> None:
    """Turn a COPY into the PUT with X-Copy-From that it stands for."""
    headers = request.headers
    container, key = _object_named(headers.get("destination", ""), "Destination")
    headers["x-copy-from"] = quote(f"{request.container}/{request.key}")
    headers["x-copy-from-account"] = quote(request.account)
    if account := headers.get("destination-account"):
        request.account = decoded_path(account.encode("latin-1"))
    request.container, request.key = container, key


async def put(request: Request, store: Store) -> Response:
    if request.incoming is not None:
        raise InvalidArgument("Copy requests require a zero byte body")
    container, key = _object_named(request.headers["x-copy-from"], "X-Copy-From")
    account, tenant_id = request.account, request.tenant_id
    if named := request.headers.get("x-copy-from-account"):
        account = decoded_path(named.encode("latin-1"))
        tenant_id = await accounts.tenant_id(store, account.removeprefix(ACCOUNT_PREFIX))
    reader = replace(request.who, confined_to=tenant_id)
    bucket = await containers.bucket_name(store, reader, tenant_id, container)
    source_key, version_hex = whole_segments.parse(key)
    source: Readable | RemoteObject
    if homes := await other_cells.homes_elsewhere(store, [bucket]):
        source = await _find_remote(request, store, reader, homes[bucket], bucket, source_key)
    else:
        source = await reading.find(request, store, reader, bucket, source_key)
    stored = source.stored if isinstance(source, Readable) else source.version
    if version_hex not in (None, stored.id.hex):
        raise NoSuchKey()
    if not request.bucket:  # as in Swift, an error about the source comes first
        request.bucket = await containers.bucket_name(
            store, request.who, request.tenant_id, request.container
        )
    version = source.version
    conditions = {
        f"x-amz-copy-source-{name}": request.headers[name]
        for name in READ_HEADERS - {"if-none-match"}
        if name in request.headers
    }
    etag = version.etag.removesuffix(swift_headers.ETAG_SUFFIX)
    judge_source(conditions, etag=etag, last_modified=version.last_modified)
    response = await _write(request, store, source, await _draft(request, store, source))
    response.headers |= {
        "x-copied-from": quote(f"{container}/{key}"),
        "x-copied-from-account": quote(account),
        "x-copied-from-last-modified": told_date(version.last_modified),
    }
    return response


async def _find_remote(
    request: Request, store: Store, who: Requester, cell: str, bucket: str, key: str
) -> RemoteObject:
    if request.query.keys() & {"multipart-manifest", "part-number"} or "range" in request.headers:
        raise InvalidArgument(
            "A copy from another cell takes the whole object, not a part or a manifest."
        )
    source = await other_cells.connect().find_source(
        store,
        who,
        cell,
        copy.Source(bucket=bucket, key=key),
        conditions={},
        source_key=None,
        kind="OBJECT",
        copies_tags=False,
    )
    if has_expired(source.version):
        raise NoSuchKey()
    return source


async def _write(
    request: Request, store: Store, source: Readable | RemoteObject, draft: Draft
) -> Response:
    who, bucket, key = request.who, request.bucket, request.key
    if not isinstance(source, Readable):
        async with aclosing(AssembledBody(store, source)) as body:
            return writing.created(await write.put(store, who, bucket, key, body, draft))
    if source.large is None and swift_headers.STATIC in source.stored.headers:
        listed = await manifests.static_segments(store, source)
        entries = [manifests.Entry.of(one) for one in listed]
        return await writing.store_manifest(request, store, entries, draft)
    parts = await reading.wanted_ranges(request, store, source, {})
    if len(parts) > 1:
        raise InvalidArgument("A copy takes at most one range.")
    if parts or swift_headers.is_manifest({**source.stored.headers, **draft.headers}):
        async with aclosing(AssembledBody(store, source, parts[0] if parts else None)) as body:
            return writing.created(await write.put(store, who, bucket, key, body, draft))
    options = copy.CopyOptions(
        metadata_directive="REPLACE",
        # Swift has no tags, so only an object that is copied onto itself keeps them.
        replaces_tags=(source.bucket.name, source.key) != (bucket, key),
        # The metadata was taken from this version.
        source_conditions={"x-amz-copy-source-if-match": source.version.etag},
    )
    if (envelope := source.version.encryption) is not None and not options.replaces_tags:
        draft.encryption = envelope.as_request()
    named = copy.Source(
        bucket=source.bucket.name, key=source.key, expected_owner=source.bucket.account_id
    )
    return writing.created(
        (await copy.copy(store, who, bucket, key, named, draft, options)).written
    )


async def _draft(request: Request, store: Store, source: Readable | RemoteObject) -> Draft:
    """The source's headers and metadata, unless the request replaces them."""
    kept = swift_headers.without(
        source.version.headers, frozenset({swift_headers.STATIC, _REDIRECT})
    )
    inherited = source.version.metadata
    if int(kept.get(swift_headers.DELETE_AT, 0)) <= clock.timestamp():
        kept.pop(swift_headers.DELETE_AT, None)  # only its lock has kept the source
    if is_true(request.headers.get("x-fresh-metadata")):
        names = kept.keys() & {"content-type", swift_headers.DYNAMIC}
        kept, inherited = {name: kept[name] for name in names}, {}
    headers = kept | await object_headers.stored_headers(request, store)
    if swift_headers.DYNAMIC in kept:
        await object_headers.check_dynamic(request, store, headers[swift_headers.DYNAMIC])
    return object_headers.draft_of(request, headers, object_headers.metadata(request, inherited))


def _object_named(value: str, header: str) -> tuple[str, str]:
    container, _, key = decoded_path(value.encode("latin-1")).removeprefix("/").partition("/")
    if not (container and key):
        raise PreconditionFailed(f"{header} must be of the form container/object")
    return container, key
