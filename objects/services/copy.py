"""CopyObject and UploadPartCopy."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import aclosing
from dataclasses import dataclass, field, replace

from buckets.values import BucketView
from objects.access import auditing, authorization, copies, grantee_emails, screening
from objects.access.copies import Source as Source
from objects.access.requester import Requester
from objects.access.uploads import authorize_upload
from objects.encryption import data_keys
from objects.engine import copying, reading, writing
from objects.engine.parts import require_open
from objects.engine.writing import policy_of_new
from objects.metadata.found import Found, VersionView
from objects.services import other_cells
from objects.services.access_logs import recording
from objects.services.large_objects.assembly import AssembledBody, LargeObject
from objects.services.other_cells import RemoteObject
from objects.store import Store
from objects.values import swift_headers
from objects.values.conditions import judge_source
from objects.values.draft import Draft, Written
from objstore_core.base.errors import InvalidRange, InvalidRequest, StoreError
from objstore_core.base.ranges import ByteRange

# The look-up of a source, its version as a client reads it, and the large object that it may be.
LocalSource = tuple[Found, VersionView, LargeObject | None]

_REDIRECT = "x-amz-website-redirect-location"


@dataclass(frozen=True, kw_only=True, slots=True)
class CopyOptions:
    """`source_conditions` are x-amz-copy-source-if-* headers, and `source_key` is for SSE-C."""

    # COPY or REPLACE. Unless it is REPLACE, the copy has the source's headers and metadata.
    metadata_directive: str | None = None
    replaces_tags: bool = False
    checksum_algorithm: str | None = None
    source_conditions: Mapping[str, str] = field(default_factory=dict)
    source_key: bytes | None = field(default=None, repr=False)


@dataclass(frozen=True, slots=True)
class Copied:
    """`source_version_id` is None if the source's bucket never had versioning."""

    written: Written
    size: int
    source_version_id: str | None


async def copy(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    source: Source,
    draft: Draft,
    options: CopyOptions,
) -> Copied:
    """Make the source the latest version of `key`. `draft` holds what the request itself says."""
    target = await authorization.find(store, who, bucket, key)
    screening.screen(target, who, "CopyObject", key)
    assert target.bucket is not None
    policy_of_new(target, draft.storage_class)  # refused before a missing source is
    found, version, large = await _read_source(
        store, who, target, source, options, "OBJECT", copies_tags=not options.replaces_tags
    )
    is_onto_itself = (source.bucket, source.key, source.version_id) == (bucket, key, None)
    if is_onto_itself and not _changes(store, target.bucket, version, draft, options):
        raise InvalidRequest(
            "This copy request is illegal because it is trying to copy an object to itself without"
            " changing the object's metadata, storage class, website redirect location or"
            " encryption attributes."
        )
    draft = _inherit(draft, version, options)
    emails = await grantee_emails.look_up(store, draft.acl)
    copies.require_target(target, who, key, source, draft, options.metadata_directive, emails)
    await authorization.count_against_bucket(store, who, target)
    if large is not None:
        if version.size > copying.MAX_COPY_BYTES:
            raise InvalidRequest("Copy an object of over 5 GiB in parts.")
        draft = replace(draft, algorithm=options.checksum_algorithm)
        async with aclosing(AssembledBody(store, large)) as body:
            written = await writing.put(store, target, key, body, draft)
        return Copied(written, version.size, _shown_version(found, large))
    written = await copying.copy(
        store,
        found,
        target,
        key,
        draft,
        checksum_algorithm=options.checksum_algorithm,
        source_key=options.source_key,
    )
    return Copied(written, version.size, _shown_version(found, large))


async def copy_part(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    upload_id: str,
    number: int,
    source: Source,
    part: ByteRange | None,
    options: CopyOptions,
    *,
    customer_key: bytes | None = None,
) -> Copied:
    """Make a range of the source, or all of it, one part of an upload."""
    target, upload = await authorize_upload(
        store, who, "UploadPartCopy", bucket, key, upload_id, copy_source=str(source)
    )
    found, version, large = await _read_source(
        store, who, target, source, options, "PART", copies_tags=False
    )
    if part is not None and part.stop > version.size:
        asked = f"bytes={part.start}-{part.stop - 1}"
        raise InvalidRange(actual_object_size=version.size, range_requested=asked)
    written = await copying.part_copy(
        store,
        found,
        target,
        require_open(upload),
        number,
        part,
        source_key=options.source_key if found.bucket else None,
        customer_key=customer_key,
        assembled=AssembledBody(store, large, part) if large else None,
    )
    return Copied(
        written, version.size if part is None else len(part), _shown_version(found, large)
    )


async def _read_source(
    store: Store,
    who: Requester,
    target: Found,
    source: Source,
    options: CopyOptions,
    kind: str,
    *,
    copies_tags: bool,
) -> tuple[Found, VersionView, LargeObject | RemoteObject | None]:
    """A source in another cell has a `Found` without a bucket."""
    found = await authorization.look_up(
        store, who.credential, source.bucket, source.key, source.version_id
    )
    if found.bucket is None and (
        homes := await other_cells.homes_elsewhere(store, [source.bucket])
    ):
        remote = await other_cells.connect().find_source(
            store,
            replace(who, confined_to=None),
            homes[source.bucket],
            source,
            conditions=options.source_conditions,
            source_key=options.source_key,
            kind=kind,
            copies_tags=copies_tags,
        )
        return Found(found.question, None, None, remote.version, {}), remote.version, remote
    return await _authorize_source(store, who, target, found, source, options, kind, copies_tags)


async def read_for_other_cell(
    store: Store,
    who: Requester,
    source: Source,
    options: CopyOptions,
    kind: str | None,
    *,
    copies_tags: bool,
) -> LocalSource:
    """The source of a copy whose target is elsewhere. Without a `kind`, it is not logged."""
    found = await authorization.look_up(
        store, who.credential, source.bucket, source.key, source.version_id
    )
    authorization.require_confined(who, found)
    local = await _authorize_source(store, who, found, found, source, options, kind, copies_tags)
    data_keys.check_customer_key(reading.require_readable(found).encryption, options.source_key)
    return local


async def _authorize_source(
    store: Store,
    who: Requester,
    target: Found,
    found: Found,
    source: Source,
    options: CopyOptions,
    kind: str | None,
    copies_tags: bool,
) -> LocalSource:
    """Authorize the source, and tell its bucket's access log whether it may be copied."""
    error, size = None, None
    try:
        version = copies.require_source(target, found, who, source, copies_tags=copies_tags)
        await auditing.read(store, who, found, "CopySource", source.key)
        # A copy may come from another tenant, whatever its target is confined to.
        if large := await LargeObject.of(store, replace(who, confined_to=None), found):
            version = large.version
        modified = version.last_modified
        judge_source(options.source_conditions, etag=version.etag, last_modified=modified)
        size = version.size
        assert found.bucket is not None
        assert found.version is not None
        await store.reads.record(found.bucket, found.version)
        return found, version, large
    except StoreError as refused:
        error = refused
        context = auditing.context_of(who)
        await auditing.denial(store, context, found.bucket, error, source.key, "CopySource")
        raise
    finally:
        if kind is not None:
            recording.add_step(
                store,
                who,
                found,
                f"REST.COPY.{kind}_GET",
                source.key,
                version_id=source.version_id,
                error=error,
                object_size=size,
            )


def _changes(
    store: Store, bucket: BucketView, version: VersionView, draft: Draft, options: CopyOptions
) -> bool:
    return (
        options.metadata_directive == "REPLACE"
        or options.replaces_tags
        or options.checksum_algorithm is not None
        or _REDIRECT in draft.headers
        or draft.is_class_named
        or draft.storage_class != version.storage_class
        or version.encryption is not None
        or data_keys.choose(store, bucket, draft.encryption) is not None
    )


def _inherit(draft: Draft, version: VersionView, options: CopyOptions) -> Draft:
    """Add what the copy takes over from its source."""
    if options.metadata_directive != "REPLACE":
        kept = swift_headers.without(version.headers, swift_headers.ALL | {_REDIRECT})
        if _REDIRECT in draft.headers:
            kept[_REDIRECT] = draft.headers[_REDIRECT]
        draft = replace(draft, headers=kept, metadata=dict(version.metadata))
    return draft if options.replaces_tags else replace(draft, tags=dict(version.tags))


def _shown_version(found: Found, assembled: LargeObject | RemoteObject | None) -> str | None:
    if assembled is not None and not isinstance(assembled, LargeObject):
        return assembled.shown_version
    bucket, version = found.bucket, found.version
    return version.wire_id if bucket and version and bucket.versioning else None
