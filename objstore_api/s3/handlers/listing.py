"""ListObjects, ListObjectsV2 and ListObjectVersions: parameters in, one page of rows out."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from objects.services.listings import listing
from objects.store import Store
from objstore_api.s3.minio import listing as with_metadata
from objstore_api.s3.request.paging import limit, read_token, write_token
from objstore_api.s3.request.subject import bucket_name, bucket_of
from objstore_api.s3.shapes.buckets import Party
from objstore_api.s3.shapes.listing import (
    Asked,
    Others,
    objects_result,
    objects_v2_result,
    restore_status,
    versions_result,
)
from objstore_api.s3.shapes.names import Encoder
from objstore_api.s3.wire import Call, Header, Reply, header, xml_reply
from objstore_core.base.errors import InvalidArgument

if TYPE_CHECKING:
    from buckets.values import BucketView

PAGE = 1000
_OPTIONAL = "x-amz-optional-object-attributes"


async def list_objects(call: Call, store: Store) -> Reply:
    """GET bucket: one page of current objects after a marker."""
    asked = _asked(call)
    marker = call.query.get("marker", "")
    page = await listing.list_objects(
        store, call.who, bucket_name(call), after=marker, with_owners=True, **_named(call, asked)
    )
    if page.truncated:
        # Without a delimiter clients go on behind the last key.
        asked.encode.marker(page.next)
    owner = owner_of(bucket_of(call))
    return xml_reply(
        objects_result(
            asked,
            page.entries,
            page.prefixes,
            owner=owner,
            others=await _others(call, store, page, owner),
            marker=marker,
            next_marker=page.next if page.truncated and asked.delimiter else None,
            truncated=page.truncated,
        ),
        headers=_region(call),
    )


async def list_objects_v2(call: Call, store: Store) -> Reply:
    """GET bucket?list-type=2: one page after a token, or after a key."""
    if call.query["list-type"] != "2":
        raise InvalidArgument(
            "Invalid List Type specified in Request",
            argument_name="list-type",
            argument_value=call.query["list-type"],
        )
    asked = _asked(call)
    with_owners = _is_true(call.query, "fetch-owner")
    token = call.query.get("continuation-token")
    start_after = call.query.get("start-after")
    after = read_token(token) if token else (start_after or "")
    page = await listing.list_objects(
        store,
        call.who,
        bucket_name(call),
        after=after,
        with_owners=with_owners,
        **_named(call, asked),
    )
    owner = owner_of(bucket_of(call)) if with_owners else None
    return xml_reply(
        objects_v2_result(
            asked,
            page.entries,
            page.prefixes,
            owner=owner,
            others=await _others(call, store, page, owner),
            count=len(page.entries) + len(page.prefixes),
            start_after=start_after,
            token=token,
            next_token=write_token(page.next) if page.truncated and page.next else None,
        ),
        headers=_region(call),
    )


async def list_object_versions(call: Call, store: Store) -> Reply:
    """GET bucket?versions: one page of versions and delete markers."""
    asked = _asked(call)
    key_marker = call.query.get("key-marker", "")
    version_id_marker = call.query.get("version-id-marker", "")
    if version_id_marker and not key_marker:
        raise InvalidArgument(
            "A version-id marker cannot be specified without a key marker.",
            argument_name="version-id-marker",
            argument_value=version_id_marker,
        )
    page = await listing.list_versions(
        store,
        call.who,
        bucket_name(call),
        after=(key_marker, version_id_marker or None),
        with_owners=True,
        **_named(call, asked),
    )
    owner = owner_of(bucket_of(call))
    return xml_reply(
        versions_result(
            asked,
            page.entries,
            page.prefixes,
            owner=owner,
            others=await _others(call, store, page, owner),
            key_marker=key_marker,
            version_id_marker=version_id_marker,
            next_markers=page.next if page.truncated else None,
        )
    )


def owner_of(bucket: BucketView) -> Party:
    """Return the bucket's owner."""
    return Party(canonical_id=bucket.canonical_id, display_name=bucket.display_name)


async def _others(
    call: Call, store: Store, page: listing.Page | listing.VersionPage, owner: Party | None
) -> Others:
    others = {version: Party(*other).shown() for version, other in page.owners.items()}
    usual = owner.shown() if owner else ""
    for version, tiering in page.restores.items():
        others[version] = others.get(version, usual) + restore_status(tiering)
    if with_metadata.is_wanted(call):
        names: list[tuple[str, str | None]]
        if isinstance(page, listing.Page):
            names = [(row[0], None) for row in page.entries]
        else:
            names = [(row[0], row[1]) for row in page.entries]
        for version, added in (await with_metadata.elements(call, store, names)).items():
            others[version] = others.get(version, usual) + added
    return others


def _wants_restores(call: Call) -> bool:
    text = call.headers.get(_OPTIONAL, "")
    names = {name.strip() for name in text.split(",")} - {""}
    if not names <= {"RestoreStatus"}:
        raise InvalidArgument(
            "Invalid attribute name specified.", argument_name=_OPTIONAL, argument_value=text
        )
    return bool(names)


def _asked(call: Call) -> Asked:
    query = call.query
    return Asked(
        bucket=bucket_of(call).name,
        prefix=query.get("prefix", ""),
        delimiter=query.get("delimiter") or None,
        max_keys=limit(query, "max-keys", default=PAGE),
        encode=Encoder(query.get("encoding-type")),
    )


def _region(call: Call) -> list[Header]:
    return [header(b"x-amz-bucket-region", bucket_of(call).region)]


def _named(call: Call, asked: Asked) -> dict[str, Any]:
    """The listing's parameters, each None if the request left it out."""
    return {
        "prefix": call.query.get("prefix"),
        "delimiter": call.query.get("delimiter"),
        "limit": asked.max_keys if "max-keys" in call.query else None,
        "with_restores": _wants_restores(call),
    }


def _is_true(query: Mapping[str, str], name: str) -> bool:
    return query.get(name, "").lower() == "true"
