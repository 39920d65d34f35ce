"""Deciding, key by key, what an import copies, updates and deletes."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from uuid import UUID

import msgspec

from buckets.values import BucketView
from objstore_core.base import clock
from objstore_features.importing.versions import RemoteVersion
from objstore_features.replication.errors import Refused
from objstore_features.replication.formats.inventory import Entry, Report
from objstore_features.replication.models import Import, ImportedVersion, ImportItem

Keys = Sequence[tuple[str, list[RemoteVersion], list[Entry]]]

KEY_IS_TAKEN = "A newer object, or one that was written here, has this key. It was kept."


def select(run: Import, bucket: BucketView, keys: Keys, report: Report) -> list[ImportItem]:
    """The work for these keys, unsaved. What cannot be copied goes to the report."""
    ids = [one.identity(bucket) for _, theirs, _ in keys for one in theirs]
    ids += [UUID(one.identity) for _, _, ours in keys for one in ours]
    records = ImportedVersion.objects.in_bulk(ids)
    items = []
    for key, theirs, ours in keys:
        here = {UUID(one.identity): one for one in ours}
        imported = {identity.hex for identity in here if identity in records}
        if any(one.version_id in imported for one in theirs):
            raise Refused("The remote's address leads to this store itself.")
        is_taken = not bucket.versioning and any(
            identity not in records and not _is_imported(bucket, one)
            for identity, one in here.items()
        )
        for version in theirs:
            identity = version.identity(bucket)
            entry, record = here.get(identity), records.get(identity)
            version.known = record.attributes if record else None
            if "\0" in key + version.version_id + version.etag:
                reason = "A key cannot contain a NUL character here."
            elif entry is None and is_taken:
                reason = KEY_IS_TAKEN
            elif entry is None and version.known and run.mode == Import.Mode.FOLLOW:
                reason = "It was deleted here. An import without --follow copies it again."
            else:
                if entry is None or not version.is_marker or record is None:
                    items.append(_item(run, bucket, version, entry))
                continue
            report.add(
                "failed", bucket=bucket.name, key=key, version=version.version_id, detail=reason
            )
        if run.mode == Import.Mode.FOLLOW:
            ours_alone = here.keys() - {one.identity(bucket) for one in theirs}
            gone = [records[one] for one in ours_alone if one in records]
            items += _removals(run, bucket, key, theirs, gone, here)
    return items


def save(run: Import, bucket: BucketView, items: list[ImportItem]) -> None:
    """Queue the items. A version is recorded as the remote's before it is copied."""
    listed = (msgspec.convert(item.version, RemoteVersion) for item in items)
    records = {
        one.identity(bucket): one.version_id for one in listed if not (one.gone or one.known)
    }
    ImportedVersion.objects.bulk_create(
        [
            ImportedVersion(id=identity, remote_id=run.remote_id, version_id=version_id)
            for identity, version_id in records.items()
        ],
        batch_size=1000,
        ignore_conflicts=True,
    )
    ImportItem.objects.bulk_create(items, batch_size=1000)


def _removals(
    run: Import,
    bucket: BucketView,
    key: str,
    theirs: list[RemoteVersion],
    gone: list[ImportedVersion],
    here: dict[UUID, Entry],
) -> Iterator[ImportItem]:
    listed = {one.version_id or "null": one.identity(bucket) for one in theirs}
    for record in gone:
        if record.remote_id == run.remote_id:
            version = RemoteVersion(key, record.version_id, clock.now(), 0, "", False, False)
            successor = listed.get(record.version_id or "null")
            version = replace(version, known=record.attributes, gone=record.id, successor=successor)
            yield _item(run, bucket, version, here[record.id])


def _item(
    run: Import, bucket: BucketView, version: RemoteVersion, entry: Entry | None
) -> ImportItem:
    return ImportItem(
        run=run,
        bucket_id=bucket.id,
        key=version.key,
        version=msgspec.to_builtins(version),
        known_tags=json.loads(entry.tags) if entry else None,
        size=0 if entry else max(0, version.size),
    )


def _is_imported(bucket: BucketView, entry: Entry) -> bool:
    """Earlier releases kept no record, but the id of an unversioned object ends in a digest."""
    candidates = (
        RemoteVersion(entry.key, version_id, clock.now(), 0, entry.etag, False, True)
        for version_id in ("", "null")
    )
    return any(
        one.identity(bucket).bytes[6:] == UUID(entry.identity).bytes[6:] for one in candidates
    )
