"""One run of a mirror: sends the bucket's settings and its pending items.

An item is sent as it is when its turn comes, so the order of items does not matter. Only the
delete of a rename follows its new name, so that the other cell always has one of the two.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Iterable
from contextlib import aclosing
from datetime import timedelta
from typing import Any

from django.db import transaction
from django.db.models import F, Q, QuerySet

from buckets.models import Bucket
from buckets.values import BucketView
from objects import blocking
from objects.maintenance import missing_rows
from objects.store import Store
from objstore_core.base import clock, failpoints
from objstore_core.base.errors import (
    CellUnavailable,
    InvalidBucketState,
    NoSuchVersion,
    OperationAborted,
    StoreError,
)
from objstore_core.base.observability import metrics
from objstore_core.base.version import (
    REPLICATION_HANDOVER,
    features_of,
)
from objstore_core.django_helpers import statements
from objstore_core.kms.models import KmsKey
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import (
    catalog_order,
    copies,
    data,
    items,
    large_objects,
    mirrors,
    readability,
    receiver,
    replicas,
    settings,
    settings_merge,
    ties,
    tombstones,
    tracking,
)
from objstore_features.namespace.mirror.items import Row
from objstore_features.namespace.mirror.settings import Settings
from objstore_features.namespace.models import Holding, Mirror, PendingItem
from objstore_features.namespace.transport import calls
from objstore_features.replication.configuration import handover
from storage_nodes.cluster import upgrades

BATCH_ITEMS = 200
BATCH_BYTES = 256 << 20
RETRY_AFTER = timedelta(seconds=15)
_AT_ONCE = 16
_LARGE_AT_ONCE = 2
_LARGE_BYTES = 1 << 20
_MAX_PIECES = 10_000
_ADD = """
INSERT INTO namespace_pending AS p (mirror_id, item_id, kind, key, size, since)
SELECT %s, id, %s, key, size,
  coalesce((SELECT last_modified FROM version WHERE same(id, x.id)), now())
FROM unnest(%s::uuid[], %s::text[], %s::bigint[]) AS x (id, key, size)
ON CONFLICT (mirror_id, item_id) DO UPDATE SET changes = p.changes + 1
"""
_DONE = """
DELETE FROM namespace_pending p USING unnest(%s::bigint[], %s::bigint[]) AS x (id, changes)
WHERE p.id = x.id AND p.changes = x.changes
"""
_RENAMED_TO = """
SELECT x.id::text, v.id, v.key
FROM unnest(%s::uuid[]) AS x (id), renamed_to(%s, x.id) AS successor,
     LATERAL (SELECT * FROM version WHERE same(id, successor) OFFSET 0) v
"""

SENT = failpoints.declare(
    "namespace.sent", point="move", doc="Items have reached the other cell, and are still pending."
)


class Sender:
    """A batch raises `TimeoutError` after `timeout_s`, or else lasts while the other cell lives."""

    def __init__(self, here: Membership, mirror: Mirror, cell: str, *, merges: bool) -> None:
        self.here, self.mirror, self.cell, self.merges = here, mirror, cell, merges
        self.timeout_s: float | None = None
        # What the other cell lacks for the bucket's settings.
        self.missing: list[str] = []
        self.ties: list[str] = []
        # What the other cell says of itself and its copy.
        self.features: set[str] = set()
        self.protocol, self.is_standby, self.is_withheld = 1, False, False
        # Whether it keeps each version's replication state for a change of home.
        self.hands_over = False
        self._has_links = False
        self._broken: StoreError | None = None
        # By key, the null versions that the other cell has, and this one lacks.
        self._unmatched: dict[str, str] = {}
        self.target = receiver.Target(
            name=mirror.bucket_name, bucket_id=str(mirror.bucket_id), ticket=None
        )

    @property
    def pending(self) -> QuerySet[PendingItem]:
        return PendingItem.objects.filter(mirror=self.mirror)

    def call(self, operation: Any, **arguments: Any) -> Any:
        timeout_s = self.timeout_s or calls.TIMEOUT_S
        return calls.call(
            self.here, self.cell, operation.__name__, timeout_s=timeout_s, **arguments
        )

    def begin(self, *, is_final: bool = False) -> None:
        """Send the settings, and take the ticket. A copy that may have lost data is compared."""
        changed = list(self.pending.filter(kind=PendingItem.SETTINGS))
        if self.merges:
            answer = self.call(copies.begin_merging, bucket_id=self.mirror.bucket_id)
        else:
            answer = self._begin_mirroring(is_final)
        self.target["ticket"], self.missing = answer["ticket"], answer["missing"]
        self.features, self.protocol = features_of(answer), answer.get("protocol", 1)
        self._finish(changed)
        rows = Mirror.objects.filter(pk=self.mirror.pk)
        self.hands_over = REPLICATION_HANDOVER in self.features and not self.merges
        if self.hands_over and self._has_links:  # another host may make the next run
            self.hands_over = upgrades.is_on_all_hosts(REPLICATION_HANDOVER)
        is_new = self.mirror.state != Mirror.State.VERIFYING and rows.exclude(
            peer_incarnation=answer["incarnation"]
        ).update(
            peer_incarnation=answer["incarnation"],
            handovers=Mirror.Handovers.CURRENT if self.hands_over else "",
            **tracking.comparing_again(),
        )
        if self._has_links:
            self._check_handovers(is_new=bool(is_new))

    def _check_handovers(self, *, is_new: bool) -> None:
        """For a bucket that replicates. `is_new` after the other copy's first answer."""
        rows = Mirror.objects.filter(pk=self.mirror.pk)
        if self.hands_over:
            # A copy from before an upgrade lacks no write, so its comparison does not count as lag.
            rows.filter(handovers="").update(
                handovers=Mirror.Handovers.OUTDATED, scan=tracking.FROM_THE_START
            )
            return
        if rows.exclude(handovers="").update(handovers="") or is_new:  # its ties may change
            self.add(PendingItem.SETTINGS, [(str(self.mirror.bucket_id), "", 0)])
        if self.mirror.purpose == Mirror.Purpose.MOVE:
            self.ties.append("its replication needs release 0.6.0 on all hosts of both cells")

    def send_batch(self) -> bool:
        """Whether it was all that was due."""
        due = self.pending.filter(Q(retry_at=None) | Q(retry_at__lte=clock.now())).order_by("id")
        candidates, batch, size = list(due[: BATCH_ITEMS + 1]), [], 0
        if catalog_order.may_wait(self.mirror, candidates):
            candidates = list(due.exclude(catalog_order.held_back(self.mirror))[: BATCH_ITEMS + 1])
        if any(item.kind == PendingItem.SETTINGS for item in candidates):
            self.begin()
        candidates = [item for item in candidates if item.kind != PendingItem.SETTINGS]
        for item in candidates[: BATCH_ITEMS - 1]:
            if size < BATCH_BYTES:
                batch.append(item)
                size += item.size
        left = len(candidates)
        for part in filter(None, catalog_order.rounds(self.mirror, batch)):
            self._send(part)
            left -= len(part)
        return not left

    def add(self, kind: str, entries: Iterable[tuple[str, str, int]]) -> None:
        """Make items pending, each given as id, key and size."""
        if unique := {entry[0]: entry for entry in entries}.values():
            columns = map(list, zip(*unique, strict=True))
            statements.changed(_ADD, self.mirror.id, kind, *columns)

    def require_all_rows(self) -> None:
        """Raises `InvalidBucketState` if this cell has lost rows of the bucket's versions."""
        if missing_rows.detect(self.mirror.bucket_id):
            raise InvalidBucketState(missing_rows.MESSAGE)
        missing_rows.require_all_uploads()

    def send_missed_deletes(self) -> None:
        """A former home can no longer repeat them, so the new one must."""
        gone = [
            {"id": id_, "key": key, "kind": PendingItem.VERSION, "has_no_null": False}
            for id_, key in missing_rows.missed_by_deletes(self.mirror.bucket_id).items()
        ]
        for start in range(0, len(gone), BATCH_ITEMS):
            if failed := blocking.call(self._transfer, [], [], gone[start : start + BATCH_ITEMS]):
                raise InvalidBucketState(f"A delete cannot be sent: {max(failed.values())}")

    def _send(self, batch: list[PendingItem]) -> None:
        versions, uploads, gone = self._read(batch)
        absent = [(row["id"], row["key"]) for row in gone if row["kind"] == PendingItem.VERSION]
        if not tombstones.prove_deleted(self.mirror.bucket_id, absent):
            self.require_all_rows()
            missing_rows.require_absent(self.mirror.bucket_id, absent)
        self.note_uses(versions)
        failed = self._send_new_names([*gone, *(row for row in versions if row["is_marker"])])
        versions = [row for row in versions if row["id"] not in failed]
        gone = [row for row in gone if row["id"] not in failed]
        failed |= blocking.call(self._transfer, versions, uploads, gone)
        SENT.hit()
        self._send_unmatched({row["id"] for row in gone})
        self._finish([item for item in batch if str(item.item_id) not in failed])
        for item in batch:
            if (error := failed.get(str(item.item_id))) is not None:
                self.pending.filter(pk=item.pk).update(
                    retry_at=clock.now() + RETRY_AFTER if error else None, last_error=error
                )
        Mirror.objects.filter(pk=self.mirror.pk).update(sent=F("sent") + len(batch) - len(failed))
        was_blocked = replicas.BLOCKED in self.ties
        if (failed or was_blocked) and self._is_blocked() != was_blocked:
            self.begin()  # a failover asks the standby's cell, so that must know at once

    def _send_unmatched(self, sent: set[str]) -> None:
        """Replacing a null version is no change of its own, but its delete needs evidence too."""
        if left := [(id_, key, 0) for key, id_ in self._unmatched.items() if id_ not in sent]:
            self.add(PendingItem.VERSION, left)
            self._send(list(self.pending.filter(item_id__in=[one[0] for one in left])))

    def _is_blocked(self) -> bool:
        """Whether a standby lacks versions because replicas in its cell have their ids."""
        failed = self.pending.exclude(last_error="")  # the condition of their index
        conflicts = failed.filter(last_error__startswith=replicas.CONFLICT)
        return self.mirror.purpose == Mirror.Purpose.STANDBY and conflicts.exists()

    def _send_new_names(self, deletes: list[Row]) -> dict[str, str]:
        """Send what these were renamed to. Returns those that must wait, as `_transfer` does."""
        ids = [row["id"] for row in deletes]
        renamed = statements.rows(_RENAMED_TO, ids, self.mirror.bucket_id) if ids else []
        if not renamed:
            return {}
        versions, _, _ = self._read(
            [PendingItem(item_id=new, key=key, kind=PendingItem.VERSION) for _, new, key in renamed]
        )
        self.note_uses(versions)
        failed = blocking.call(self._transfer, versions, [], [])
        arrived = {row["id"] for row in versions} - failed.keys()
        return {old: failed.get(str(new), "") for old, new, _ in renamed if str(new) not in arrived}

    def _read(self, batch: list[PendingItem]) -> tuple[list[Row], list[Row], list[Row]]:
        """In one snapshot: the versions, the uploads, and the items that are gone."""
        bucket_id = self.mirror.bucket_id
        with transaction.atomic():
            statements.changed("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            versions = items.versions(bucket_id, [i.item_id for i in batch if i.kind == i.VERSION])
            uploads = items.uploads(bucket_id, [i.item_id for i in batch if i.kind == i.UPLOAD])
            handover.add_destinations(versions.values())
            absent = [i for i in batch if str(i.item_id) not in versions | uploads]
            if self.merges:
                handover.mark_missed(bucket_id, versions.values())
                # This cell's jobs did not know what was written at the home, which decides again.
                by_job = tombstones.find(bucket_id, [(str(i.item_id), i.key) for i in absent])
                absent = [i for i in absent if not by_job.get(str(i.item_id))]
                dates = {}
            else:
                items.add_dates(versions)
                deleted = {i.item_id: i.key for i in absent if i.kind == i.VERSION}
                dates = items.dates_before_deleted(bucket_id, deleted)
            with_null = items.keys_with_null_version(bucket_id, {item.key for item in absent})
            for row in versions.values() if self.merges else ():
                row["ordinal"] = items.ordinal_of(bucket_id, row)
        gone = [
            {
                "id": str(i.item_id),
                "key": i.key,
                "kind": i.kind,
                "has_no_null": i.key not in with_null,
                "confirms_null": i.kind == i.VERSION and not self.merges,
                "dates": dates.get(i.item_id),
            }
            for i in absent
        ]
        return list(versions.values()), list(uploads.values()), gone

    async def _transfer(
        self, store: Store, versions: list[Row], uploads: list[Row], gone: list[Row]
    ) -> dict[str, str]:
        """The items that are still pending, with their errors; empty if they changed meanwhile."""
        failed: dict[str, str] = {}
        small, large = asyncio.Semaphore(_AT_ONCE), asyncio.Semaphore(_LARGE_AT_ONCE)

        async def attempt(row: Row, size: int, work: Awaitable[object]) -> None:
            try:
                async with large if size > _LARGE_BYTES else small:
                    await work
            except NoSuchVersion:
                failed[row["id"]] = ""
            except StoreError as error:
                failed[row["id"]] = error.message

        async def add_key(row: Row) -> None:
            row["data_key"] = await data.export_key(store, row)

        async with asyncio.timeout(self.timeout_s):
            await asyncio.gather(*(attempt(row, 0, add_key(row)) for row in uploads))
            uploads = [row for row in uploads if row["id"] not in failed]
            bucket = (await data.find(store, self.target["name"], self.target["bucket_id"])).bucket
            assert bucket is not None
            for row in versions:
                readability.describe(bucket, row)
            answer = await self._call(
                receiver.offer_items,
                versions=versions,
                uploads=uploads,
                gone=gone,
                tiers=self._needed_tiers(bucket),
            )
            failed |= answer["failed"]
            needed, self._unmatched = answer["needed"], answer.get("null_versions", {})
            await asyncio.gather(
                *(
                    attempt(row, row["size"], self._send_version(store, row, needed[row["id"]]))
                    for row in versions
                    if row["id"] in needed
                ),
                *(
                    attempt(row, part["size"], self._send_part(store, row, part))
                    for row in uploads
                    for part in row["sent_parts"]
                    if part["number"] in needed.get(row["id"], ())
                ),
            )
        if self._broken is not None:
            raise self._broken
        return failed

    def _needed_tiers(self, bucket: BucketView) -> list[str]:
        """A move must not empty an archive onto drives. A standby or a merge saves data anyhow."""
        if self.merges or self.mirror.purpose != Mirror.Purpose.MOVE:
            return []
        return [name for name, found in bucket.storage_classes.items() if found.is_remote]

    async def _call(self, operation: Any, **arguments: Any) -> Any:
        """A request whose outcome is unknown ends the run: the next ticket fences it."""
        if self._broken is not None:
            raise self._broken
        try:
            return await calls.acall(
                self.here,
                self.cell,
                operation.__name__,
                timeout_s=None,
                target=self.target,
                **arguments,
            )
        except (CellUnavailable, OperationAborted) as error:
            self._broken = error
            raise

    async def _send_version(self, store: Store, row: Row, staged: list[int]) -> None:
        size, data_key = items.stored_size(row), await data.export_key(store, row)
        piece_bytes = max(items.PIECE_BYTES, -(-size // _MAX_PIECES))
        starts = range(0, size, piece_bytes) if size > piece_bytes else range(0)
        for number, start in enumerate(starts, 1):
            if number not in staged:
                stop = min(size, start + piece_bytes)
                await self._send_range(store, receiver.stage_piece, row, start, stop, number=number)
        last = {"data_key": data_key, "pieces": len(starts)}
        await self._send_range(store, receiver.put_version, row, 0, 0 if starts else size, **last)

    async def _send_range(
        self, store: Store, operation: Any, row: Row, start: int, stop: int, **arguments: Any
    ) -> None:
        found = await data.find(store, self.target["name"], self.target["bucket_id"], row)
        async with aclosing(data.of_version(store, found, start, stop)) as body:
            await self._call(operation, data=body, row=row, **arguments)
        metrics.namespace_mirrored.add((self.cell,), by=stop - start)

    async def _send_part(self, store: Store, upload: Row, part: Row) -> None:
        described = {name: upload[name] for name in ("id", "key", "storage_class")}
        async with aclosing(await data.of_part(store, part)) as body:
            await self._call(receiver.put_part, data=body, upload=described, part=part)
        metrics.namespace_mirrored.add((self.cell,), by=body.length or 0)

    def _finish(self, sent: list[PendingItem]) -> None:
        """An item that has changed again since it was read stays pending."""
        if sent:
            statements.changed(_DONE, [item.id for item in sent], [item.changes for item in sent])

    def note_uses(self, rows: list[Row]) -> None:
        """Remember the KMS keys and the segment containers that these versions need."""
        mirror = self.mirror
        found = {
            "keys": {name for row in rows if (name := (row["encryption"] or {}).get("key"))},
            "containers": large_objects.containers_of(mirror.bucket_name, mirror.bucket_id, rows),
        }
        known = mirror.uses or {}
        if mirror.uses is None or any(names - {*known.get(of, ())} for of, names in found.items()):
            mirror.uses = {of: sorted({*known.get(of, ()), *found[of]}) for of in found}
            Mirror.objects.filter(pk=mirror.pk).update(uses=mirror.uses)
            self.add(PendingItem.SETTINGS, [(str(mirror.bucket_id), "", 0)])

    def export_settings(self) -> Settings:
        bucket, uses = Bucket.objects.get(pk=self.mirror.bucket_id), self.mirror.uses or {}
        exported = settings.export(bucket)
        disabled = KmsKey.objects.filter(name__in=uses.get("keys", ()), enabled=False)
        exported["disabled_keys"] = list(disabled.values_list("name", flat=True))
        exported["enabled_keys"] = sorted({*uses.get("keys", ())} - {*exported["disabled_keys"]})
        exported["ties"] = ties.of_cdn(bucket)
        if self.mirror.purpose == Mirror.Purpose.STANDBY and not self.mirror.ignores_ties:
            exported["ties"] += ties.of_standby(bucket, self.cell, uses.get("containers", ()))
            if exported["replication_links"] and self._lacks_handovers():
                exported["ties"] += ties.of_plain_servers(bucket)
        if len(exported["replication_deletes"]) >= settings.MAX_DELETES:
            exported["ties"].append(f"{settings.MAX_DELETES} or more deletes wait for replication")
        if self._is_blocked():
            exported["ties"].append(replicas.BLOCKED)
        return exported

    def _lacks_handovers(self) -> bool:
        """Whether a host has an earlier release, or the copies are not compared since then."""
        answered = Mirror.objects.filter(pk=self.mirror.pk).exclude(peer_incarnation="")
        return answered.exclude(handovers=Mirror.Handovers.CURRENT).exists()

    def _begin_mirroring(self, is_final: bool) -> Any:
        mirror, rows = self.mirror, Mirror.objects.filter(pk=self.mirror.pk)
        home = {"home": self.here.cell, "epoch": mirrors.epoch_of(mirror.bucket_id)}
        if rows.filter(went_back=True).exists():
            self.call(copies.send_back, bucket_id=mirror.bucket_id, **home)
            rows.update(went_back=False, **tracking.comparing_again())
        standby, exported = mirrors.standby_of(mirror.bucket_id), self.export_settings()
        self._has_links = bool(exported["replication_links"])
        exported["ignores_ties"] = standby is not None and standby.ignores_ties
        if is_final and (compared := rows.filter(scan__isnull=True).first()):
            exported["compared"] = compared.peer_incarnation
        answer = self.call(
            copies.begin_mirroring,
            **home,
            standby=standby.cell if standby else "",
            bucket_settings=exported,
        )
        self.ties, self.is_withheld = exported["ties"], answer.get("is_withheld", False)
        self.is_standby = answer.get("is_standby", True)
        if standby == mirror:
            sent = settings_merge.digests(exported)
            Holding.objects.filter(pk=mirror.bucket_id).update(sent_settings=sent)
        return answer
