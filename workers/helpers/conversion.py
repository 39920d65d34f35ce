"""Converts MinIO's volume in rounds that fit the free space.

A round copies some keys, waits until the copies are redundant, verified and journaled, and then
deletes MinIO's files of those keys. The position is saved with the volume's row.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Generator, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import asdict
from functools import partial
from typing import NamedTuple
from uuid import UUID

from objects.metadata.found import Question
from objects.services.tiers import moves
from objects.store import Store
from objects.tiers import copies
from objects.values import wire
from objstore_core.base import clock, failpoints
from objstore_core.base.config import config
from objstore_core.base.errors import DataLost, KMSDisabledException, StoreError
from objstore_core.base.io import deadline
from objstore_core.base.observability import metrics
from objstore_core.base.wording import counted
from objstore_core.jobs.catalogue import CONVERT
from objstore_core.jobs.step import GiveUp, NotYet, Step
from objstore_features.minio_volume.errors import Reason, VolumeRefused
from objstore_features.minio_volume.keys import Key
from objstore_features.minio_volume.versions import Version
from objstore_features.minio_volume.volume import Volume
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.models import MinioRelease, MinioVolume
from objstore_features.switching import folders, redundancy, releases, removal, survey, versions
from objstore_features.switching.folders import State
from objstore_features.switching.opening import in_time, opened
from objstore_features.switching.service import ABSENT, FAILED, KEPT, responsive_paths
from workers.helpers import conversion_checks, lanes, moving
from workers.helpers.conversion_checks import Scrub
from workers.helpers.holding import wait_if_held

ROUND_KEYS, ROUND_BYTES = 2000, 1 << 30
COPIED = failpoints.declare(
    "convert.copied", point="switch", doc="A round's keys have their copies."
)
_RETRY_S = 15.0
_WAS_MISSING = "A drive was missing. If it returns, convert again."
_HOLDERS = f"""
SELECT tiering ->> 'source', tiering ->> 'source_version', id, is_null,
       (SELECT name FROM bucket b WHERE b.id = bucket_id), key, size
  FROM version WHERE {releases.HAS_SOURCE} AND tiering ->> 'source' = ANY (%s)
"""
_DELETED = f"""
SELECT path FROM minio_release r WHERE path > %s GROUP BY path
HAVING count(holder) = 0 AND NOT EXISTS (
       SELECT FROM version
        WHERE {releases.HAS_SOURCE} AND tiering ->> 'source' = r.path COLLATE "default")
 ORDER BY path LIMIT {ROUND_KEYS}
"""


class _Holder(NamedTuple):
    """One of our versions whose bytes are on the volume."""

    path: str
    label: str
    id: UUID
    is_null: bool
    bucket: str
    key: str
    size: int


def run(scrub: Scrub) -> Iterator[Step]:
    row = MinioVolume.objects.first()
    if row is not None and row.state == State.CONVERTED:
        return  # a start or a command queued it again while it ran
    if row is None or row.state != State.CONVERTING:
        raise GiveUp("No conversion was requested with `objstore volume convert`.")
    releases.install()
    if row.problem and not releases.is_any_needed():
        _finish_without_volume(row)
        return
    try:
        with ExitStack() as cleanup:
            volume: Volume = in_time(cleanup.enter_context, opened(responsive_paths(row)))
            if UUID(volume.layout.deployment_id) != row.id:
                raise NotYet("These drives hold another MinIO's volume.", after_s=_RETRY_S)
            folders.record_state(config().home, row.state)
            yield from _Conversion(row, volume, scrub).steps()
    except PermissionError as error:
        raise NotYet(
            f"User {os.geteuid()} may not change {error.filename}. Restart the container as root,"
            " or give MinIO's directories to that user.",
            after_s=_RETRY_S,
        ) from error
    except (VolumeRefused, StoreError, deadline.Expired) as error:
        raise NotYet(str(error), after_s=_RETRY_S) from error


def _finish_without_volume(row: MinioVolume) -> None:
    """Nothing is deleted, and status asks for another pass if the drives return."""
    report = Report()
    for _ in range(row.drive_count):
        report.add(ABSENT, detail=_WAS_MISSING)
    row.position, row.kept, row.state = None, asdict(report), State.CONVERTED
    row.save(update_fields=["position", "kept", "state"])
    folders.record_state(config().home, row.state)


class _Conversion:
    def __init__(self, row: MinioVolume, volume: Volume, scrub: Scrub) -> None:
        self._row, self._volume, self._scrub = row, volume, scrub
        self._newest_ns: int = row.totals["newest_ns"]
        self._report = Report(**row.kept) if row.position else Report()
        for _ in volume.layout.missing_drives[self._report.problems.get(ABSENT, 0) :]:
            self._report.add(ABSENT, detail=_WAS_MISSING)

    def steps(self) -> Iterator[Step]:
        row = self._row
        self._require_exclusive()
        removal.finish(self._volume, self._newest_ns)
        yield from self._free_deleted()
        for keys in self._rounds():
            for _ in conversion_checks.until_reclaimed():
                yield self._step()
            yield from self._convert(keys, self._report)
            row.position = [os.fsencode(name).hex() for name in (keys[-1].bucket, keys[-1].name)]
            row.kept = asdict(self._report)
            row.save(update_fields=["position", "kept", "converted_bytes"])
            yield self._step()
        failed = self._report.problems.get(FAILED)
        row.position, row.kept = None, asdict(self._report)
        row.state = State.CONVERTING if failed else State.CONVERTED
        row.save(update_fields=["position", "kept", "state"])
        folders.record_state(config().home, row.state)
        if failed:
            raise GiveUp(f"{counted(failed, 'key')} could not be converted.")

    def _free_deleted(self) -> Iterator[Step]:
        """These keys need no copy, and on a full volume the others need their room."""
        after = ""
        while paths := [path for (path,) in moving.rows(_DELETED, after)]:
            keys = [in_time(self._volume.key, *path.split("/", 1)) for path in paths]
            yield from self._convert(keys, Report())  # the rounds report what stays
            self._row.save(update_fields=["converted_bytes"])
            after = paths[-1]

    def _step(self) -> Step:
        total = self._row.totals["size_bytes"]
        return Step(done=min(self._row.converted_bytes, total), total=total, cursor={})

    def _require_exclusive(self) -> None:
        wait_if_held()
        row, roots = self._row, [drive.root for drive in self._volume.layout.drives]
        if in_time(folders.has_run, roots, row.activity):
            row.activity = in_time(folders.activity, roots)
            row.save(update_fields=["activity"])
            raise NotYet("MinIO has run on the volume. Stop it.", after_s=folders.ALL_WRITES_S)
        quiet_s = clock.timestamp() - max(row.activity, default=0)
        if 0 <= quiet_s < folders.ALL_WRITES_S:
            raise NotYet(
                "making sure that MinIO has stopped", after_s=folders.ALL_WRITES_S - quiet_s
            )

    def _rounds(self) -> Iterator[list[Key]]:
        begun, after = (os.fsdecode(bytes.fromhex(one)) for one in self._row.position or ("", ""))
        keys: list[Key] = []
        left_bytes = left_versions = 0
        for name in (one for one in in_time(survey.bucket_names, self._volume) if one >= begun):
            walk = self._volume.walk(name, after if name == begun else "")
            while key := in_time(partial(next, walk, None)):
                size = sum(one.size_bytes for one in key.versions)
                if keys and (size > left_bytes or left_versions <= 0):
                    yield keys
                    keys = []
                if not keys:
                    left_bytes = min(ROUND_BYTES, conversion_checks.room_bytes() // 6)
                    left_versions = ROUND_KEYS
                keys.append(key)
                left_bytes, left_versions = (
                    left_bytes - size,
                    left_versions - 1 - len(key.versions) // 2,
                )
        if keys:
            yield keys

    def _convert(self, keys: list[Key], report: Report) -> Iterator[Step]:
        self._require_exclusive()
        by_path = {versions.path_of(key): key for key in keys if not versions.is_stray(key)}
        verdicts = {
            path: (FAILED if _has_drive_error(key) else KEPT, why)
            for path, key in by_path.items()
            if (why := in_time(removal.obstacle, key, self._newest_ns))
        }
        readable = {
            (path, versions.label_of(one)): one
            for path, key in by_path.items()
            if versions.describe(key).versions
            for one in key.versions
            if one.size_bytes and not one.problem
        }
        verdicts |= yield from self._copy(readable)
        COPIED.hit()
        paths = list(by_path.keys() - verdicts.keys())
        held = {one.path for one in _holders(paths)}
        released, parity = set(), {}
        for release in MinioRelease.objects.filter(path__in=paths):
            released.add(source := (release.path, release.label))
            if release.holder and source in readable:
                parity[release.holder] = readable[source].spare_shards
        for path in held | {path for path, _ in readable.keys() - released}:
            verdicts.setdefault(path, (KEPT, "A version has no recorded copy or delete."))
        for _ in conversion_checks.until_safe(parity, self._scrub):
            yield self._step()
        self._require_exclusive()
        done = [key for path, key in by_path.items() if path not in verdicts]
        removal.remove(self._volume, done, self._newest_ns)
        self._row.converted_bytes += sum(one.size_bytes for key in done for one in key.versions)
        for path, (kind, why) in sorted(verdicts.items()):
            report.add(kind, **survey.where_is(by_path[path]), detail=versions.printable(why))

    def _copy(
        self, readable: dict[tuple[str, str], Version]
    ) -> Generator[Step, None, dict[str, tuple[str, str]]]:
        """Returns the keys that failed. It looks again, because clients may rename versions."""
        failures: dict[str, tuple[str, str]] = {}
        paths, given_up = list({path for path, _ in readable}), set[UUID]()
        while waiting := [
            one for one in _holders(paths) if one[:2] in readable and one.id not in given_up
        ]:
            if not conversion_checks.has_room([one.id for one in waiting]):
                if sum(one.size for one in waiting) <= moving.STEP_BYTES:
                    raise NotYet("The drives have no room. Free or add space.", after_s=_RETRY_S)
                why = "The drives have no room for its copy. Add space, and convert again."
                return failures | {one.path: (FAILED, why) for one in waiting}
            for batch in _batches(waiting):
                for one, error in zip(batch, lanes.call(_move_all, batch, readable), strict=True):
                    if isinstance(error, DataLost | KMSDisabledException):
                        failures[one.path] = (
                            KEPT if isinstance(error, DataLost) else FAILED,
                            error.message,
                        )
                        given_up.add(one.id)
                        metrics.tier_moves.add((CONVERT.name, "failed"))
                    elif error:
                        raise error
                yield self._step()
        return failures


def _has_drive_error(key: Key) -> bool:
    return any(problem.reason is Reason.DRIVE_ERROR for problem in key.problems)


def _holders(paths: list[str]) -> list[_Holder]:
    return [_Holder(*row) for row in moving.rows(_HOLDERS, paths)]


def _batches(holders: Sequence[_Holder]) -> Iterator[list[_Holder]]:
    batch: list[_Holder] = []
    for one in holders:
        is_large = sum(other.size for other in batch) + one.size > moving.STEP_BYTES
        if batch and (is_large or len(batch) == moving.STEP_VERSIONS):
            yield batch
            batch = []
        batch.append(one)
    yield batch


async def _move_all(
    store: Store, batch: list[_Holder], readable: dict[tuple[str, str], Version]
) -> list[BaseException | None]:
    async def move(one: _Holder) -> None:
        theirs, result = readable[one.path, one.label], moves.Result.UNFINISHED
        question = Question(
            None, one.bucket, one.key, wire.shown(one.id, is_null=one.is_null), True
        )
        while result is moves.Result.UNFINISHED and clock.monotonic() < until:
            found = await store.look(question)
            if not (found.bucket and found.version and found.version.id == one.id):
                return
            usual = found.bucket.policy_for(
                found.version.storage_class, found.version.tiering.level
            )
            policy = redundancy.at_least(usual, theirs.data_shards, theirs.parity_shards)
            result = await moves.convert(store, found, policy)
        if result is moves.Result.MOVED:
            metrics.tier_moves.add((CONVERT.name, "done"))

    until = clock.monotonic() + copies.STEP_S
    return await asyncio.gather(*map(move, batch), return_exceptions=True)
