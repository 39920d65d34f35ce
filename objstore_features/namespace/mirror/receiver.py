"""Writes the versions and uploads that another cell sends.

With a ticket, the bucket here is a copy and is made equal to its home. Without one, this is the
home and a former one merges: nothing that was written here is overwritten, and nothing that was
deleted here comes back unless it is locked (sql/merge.sql).
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any, NotRequired, TypedDict
from uuid import UUID, uuid5

from buckets.models import Bucket
from buckets.values import BucketView
from objects.engine.writing import policy_of_new
from objects.ingest.intake import Taken
from objects.metadata.commits import Row as CommitRow
from objects.metadata.found import Found
from objects.metadata.outcomes import refusal
from objects.store import Store
from objects.values.draft import Draft
from objects.values.staged import STAGED_HEADER
from objstore_core.base import clock
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import (
    InvalidRequest,
    NoSuchUpload,
    OperationAborted,
    SlowDown,
    StoreError,
)
from objstore_core.base.io.streams import Body
from objstore_core.base.names import new_id
from objstore_features.namespace.mirror import (
    copies,
    data,
    items,
    readability,
    replicas,
    tombstones,
    tracking,
)
from objstore_features.namespace.mirror.items import Row
from objstore_features.namespace.models import Mirror
from objstore_features.namespace.transport.calls import operation
from objstore_features.replication.configuration.handover import DESTINATIONS, add_destinations

_ATTEMPTS = 5
_NO_COLUMNS = ("key", "archive", "dates")
_STAGED = "SELECT number, id, size FROM part WHERE upload_id = %s ORDER BY number"


class Target(TypedDict):
    name: str
    bucket_id: str
    ticket: str | None
    # In a merge: the sender's changes since then had not been sent.
    unsent_since: NotRequired[str | None]


@operation
async def offer_items(
    store: Store,
    _: Body,
    target: Target,
    versions: list[Row],
    uploads: list[Row],
    gone: list[Row],
    tiers: Sequence[str] = (),
) -> dict[str, Any]:
    """Apply what needs no data. Returns the versions and parts that do, and what failed.

    `tiers` are the storage classes that must be remote tiers here, as they are at the sender.
    """
    writer = await _Writer.open(store, target)
    known, open_uploads, deleted = await store.ask(_present, target, versions, uploads)
    needed: dict[str, list[int]] = {}
    failed: dict[str, str] = {}

    async def apply(row: Row, kind: str) -> None:
        try:
            if kind == "gone":
                await writer.remove(row)
            elif kind == "version" and await writer.update_version(row, known.get(row["id"])):
                if row["storage_class"] in tiers:
                    readability.require_same_tier(writer.bucket, row)
                needed[row["id"]] = await writer.staged_numbers(row)
            elif kind == "upload":
                needed[row["id"]] = await writer.update_upload(row, open_uploads.get(row["id"]))
        except StoreError as error:
            failed[row["id"]] = error.message

    await asyncio.gather(*(apply(row, "gone") for row in gone))
    await asyncio.gather(
        *(apply(row, "version") for row in versions if row["id"] not in deleted),
        *(apply(row, "upload") for row in uploads if row["id"] not in deleted),
    )
    keys = {row["key"] for row in gone if row.get("confirms_null") and row["has_no_null"]}
    left = await store.ask(items.null_versions, writer.bucket.id, keys) if keys else {}
    return {"needed": needed, "failed": failed, "null_versions": left}


@operation
async def put_version(
    store: Store, body: Body, target: Target, row: Row, data_key: str | None, pieces: int
) -> None:
    """`body` has the stored bytes, unless they were staged in `pieces`."""
    writer = await _Writer.open(store, target)
    made = await writer.columns(row, data_key)
    if not pieces:
        _require_length(body.length, row)
        await writer.commit("put", made, data=body)
        return
    upload_id = writer.staging_id(row)
    parts = await store.lanes.fetch(MISC, _STAGED, (upload_id,))
    if [part[0] for part in parts] != list(range(1, pieces + 1)):
        raise NoSuchUpload("The staged pieces are incomplete.")
    _require_length(sum(part[2] for part in parts), row)
    await writer.commit("put", made, upload_id=upload_id, part_ids=[part[1] for part in parts])


@operation
async def stage_piece(store: Store, body: Body, target: Target, row: Row, number: int) -> None:
    """Keep a piece of a large version, as a part of an upload that no client can complete."""
    writer = await _Writer.open(store, target)
    upload_id, now = writer.staging_id(row), clock.now()
    policy = policy_of_new(writer.found, row["storage_class"])
    upload = {"id": upload_id, "key": row["key"], "headers": {STAGED_HEADER: row["id"]}}
    upload |= {"metadata": {}, "tags": {}, "storage_class": "STANDARD", "storage_policy": policy}
    await writer.commit(
        "upload", upload | {"lock_hold": False, "initiated": now}, upload_id=upload_id
    )
    part: Row = {
        "number": number,
        "size": body.length,
        "etag": "",
        "checksums": {},
        "last_modified": now,
    }
    await writer.put_part(upload, part, policy, body)


@operation
async def put_part(store: Store, body: Body, target: Target, upload: Row, part: Row) -> None:
    writer = await _Writer.open(store, target)
    await writer.put_part(upload, part, policy_of_new(writer.found, upload["storage_class"]), body)


@operation
async def verify_ranges(store: Store, _: Body, target: Target, ranges: list[Row]) -> dict[str, str]:
    """At the new home after a move: the versions that are `missing` or `different`, by id."""
    problems: dict[str, str] = {}
    absent: list[Row] = []
    for one in ranges:
        found = await data.find(store, target["name"], target["bucket_id"], one)
        if found.version is None:
            absent.append(one)
        elif await data.digest(store, found, one["start"], one["stop"]) != one["digest"]:
            problems[one["id"]] = "different"
    if absent:
        lost = await store.control(_lost, target["bucket_id"], absent)
        problems |= dict.fromkeys(lost, "missing")
    return problems


class _Writer:
    def __init__(self, store: Store, target: Target, found: Found) -> None:
        assert found.bucket is not None
        self._store, self._target = store, target
        self.found, self.bucket = found, found.bucket
        self._is_merging = target["ticket"] is None

    @classmethod
    async def open(cls, store: Store, target: Target) -> _Writer:
        return cls(store, target, await data.find(store, target["name"], target["bucket_id"]))

    async def remove(self, gone: Row) -> None:
        if gone["kind"] == "upload":
            await self.commit("abort", gone, upload_id=gone["id"])
        else:
            with_null = gone["has_no_null"] and not gone.get("confirms_null")
            await self.commit("delete", gone, has_no_null=with_null)

    async def update_version(self, row: Row, own: Row | None) -> bool:
        """Whether its data is needed."""
        if own is not None and self._is_merging:
            await self.commit("amend", row)
        elif own is not None and items.content(own) != items.content(row):
            await self.commit("delete", row)
            own = None
        elif own is not None:
            changes = {name: row[name] for name in items.MUTABLE if row[name] != own[name]}
            if row.get(DESTINATIONS) != own.get(DESTINATIONS):
                changes[DESTINATIONS] = row.get(DESTINATIONS)
            policy_of_new(self.found, row["storage_class"])
            if "storage_class" in changes and readability.stays_on_drives(self.bucket, row):
                changes["tiering"] = None
            if changes or row.get("dates"):
                named = {"id": row["id"], "key": row["key"], "dates": row.get("dates")}
                await self.commit("amend", changes | named)
            if until := readability.restored_until(row):
                found = await data.find(self._store, self.bucket.name, self.bucket.id, row)
                await readability.follow_restore(self._store, found, until)
        if own is None and row["is_marker"]:
            await self.commit("put", row | {"storage_policy": ""})
        return own is None and not row["is_marker"]

    async def update_upload(self, row: Row, own: Row | None) -> list[int]:
        """The numbers of the parts that are needed."""
        if own is None:
            columns = {
                name: value for name, value in row.items() if name not in ("sent_parts", "data_key")
            }
            made = await self.columns(columns, row["data_key"])
            made.pop("tiering", None)
            await self.commit("upload", made, upload_id=row["id"])
        present = {part["number"]: part for part in own["sent_parts"]} if own else {}

        def is_needed(part: Row) -> bool:
            mine = present.get(part["number"])
            if mine is not None and self._is_merging:
                return bool(mine["last_modified"] < part["last_modified"])
            return mine is None or items.part_content(mine) != items.part_content(part)

        return [part["number"] for part in row["sent_parts"] if is_needed(part)]

    async def put_part(self, upload: Row, part: Row, policy: str, body: Body) -> None:
        """A part gets a new id, so that a rebuild never mixes it with that of an earlier copy."""
        ids = {"id": new_id(), "upload_id": upload["id"], "key": upload["key"]}
        await self.commit("part", part | ids, data=body, policy=policy, upload_id=upload["id"])

    async def columns(self, row: Row, data_key: str | None) -> Row:
        """The row with what each cell decides for itself."""
        return row | {
            "storage_policy": policy_of_new(self.found, row["storage_class"]),
            "encryption": await data.import_key(self._store, self.bucket, row, data_key),
            **readability.tiering_of(self.bucket, row),
        }

    def staging_id(self, row: Row) -> UUID:
        """Another version may later have the same id, but not the same content."""
        return uuid5(self.bucket.id, f"{row['id']} {items.content(row)}")

    async def staged_numbers(self, row: Row) -> list[int]:
        if items.stored_size(row) <= items.PIECE_BYTES:
            return []
        return [
            part[0]
            for part in await self._store.lanes.fetch(MISC, _STAGED, (self.staging_id(row),))
        ]

    async def commit(
        self, action: str, row: Row, *, data: Body | None = None, policy: str = "", **extra: Any
    ) -> None:
        body = {"bucket_id": self.bucket.id, "key": row["key"], "action": action, **extra}
        body["row"] = {name: value for name, value in row.items() if name not in _NO_COLUMNS}
        if self._is_merging:
            body["unsent_since"] = self._target.get("unsent_since")
        else:
            body["ticket"] = self._target["ticket"]
            body |= {"dates": row["dates"]} if row.get("dates") else {}
        if data is None:
            await self._commit(body, None)
            return
        taken = await self._store.intake.take(
            data,
            Draft(),
            policy=policy or row["storage_policy"],
            ack=self.bucket.ack,
            name=UUID(str(row["id"])),
        )
        try:
            await self._commit(body, taken)
        finally:
            taken.close()

    async def _commit(self, body: Row, taken: Taken | None) -> None:
        for _ in range(_ATTEMPTS):
            bucket: BucketView | None = self.found.bucket
            if self._is_merging and (bucket is None or bucket.role):
                raise OperationAborted("The bucket is not writable in that cell now.")
            row = CommitRow("mirror", self.found, body["key"], body)
            if taken is not None:
                body["extents"], row.fresh = taken.extents, taken.stored
            outcome = await self._store.commits.commit(row, self.bucket.tenant_id)
            if outcome.outcome == "done":
                return
            if outcome.outcome == "moved":
                self.found = await data.find(self._store, self.bucket.name, self.bucket.id)
            elif outcome.outcome == "closed" and taken is not None and taken.may_append_again:
                await taken.append_again()
            elif outcome.outcome == "superseded":
                raise OperationAborted("Another run has taken over the mirror.")
            elif outcome.outcome == "taken":
                if (ticket := self._target["ticket"]) is not None:
                    await self._store.control(replicas.mark_blocked, self.bucket.id, ticket)
                raise InvalidRequest(
                    f"{replicas.CONFLICT} Choose a cell that has no replicas of this bucket."
                )
            else:
                raise refusal(outcome, row)
        raise SlowDown()


def _present(
    target: Target, versions: list[Row], uploads: list[Row]
) -> tuple[dict[str, Row], dict[str, Row], set[str]]:
    """This cell's rows of the same ids; and when merging, the ids that clients have deleted."""
    bucket_id = target["bucket_id"]
    known = items.versions(bucket_id, [row["id"] for row in versions])
    add_destinations(known.values())
    open_uploads = items.uploads(bucket_id, [row["id"] for row in uploads])
    absent = [row for row in (*versions, *uploads) if row["id"] not in known | open_uploads]
    if target["ticket"] is not None or not absent:
        return known, open_uploads, set()
    gone = [row for row in versions if row["id"] not in known]
    verdicts = tombstones.staying_deleted(bucket_id, gone, target.get("unsent_since"))
    _catch_up()
    deleted = copies.changed_here(bucket_id, [row for row in absent if row["id"] not in verdicts])
    return known, open_uploads, deleted | {id_ for id_, stays in verdicts.items() if stays}


def _lost(bucket_id: str, absent: list[Row]) -> list[str]:
    _catch_up()
    # Without either, deletes leave no tombstone, and the verification has ended once before.
    is_versioned = Bucket.objects.filter(pk=bucket_id).exclude(versioning="").exists()
    if not (is_versioned or Mirror.objects.filter(bucket_id=bucket_id).exists()):
        return []
    deleted = {*copies.changed_here(bucket_id, absent)}
    deleted.update(tombstones.find(bucket_id, [(row["id"], row["key"]) for row in absent]))
    return [row["id"] for row in absent if row["id"] not in deleted]


def _catch_up() -> None:
    if not tracking.catch_up(5):
        raise OperationAborted("An open transaction is holding up the change feed in that cell.")


def _require_length(length: int | None, row: Row) -> None:
    if length != items.stored_size(row):
        raise InvalidRequest(f"{length} bytes arrived of {items.stored_size(row)}.")
