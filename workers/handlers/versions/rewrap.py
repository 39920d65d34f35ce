"""Wraps data keys with the newest version of their KMS key. The objects' bytes stay as they are."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any
from uuid import UUID

from buckets.models import Bucket
from objects import blocking
from objects.encryption import data_keys
from objects.engine.amending import amend
from objects.maintenance import missing_rows
from objects.metadata.found import Question
from objects.store import Store
from objects.values import wire
from objstore_core.base.errors import (
    KMSDisabledException,
    NoSuchBucket,
    NoSuchKey,
    NoSuchVersion,
    OperationAborted,
    StoreError,
)
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import REWRAP
from objstore_core.jobs.step import NotYet, Step
from objstore_core.kms import control
from objstore_core.kms.models import KmsKey
from objstore_core.kms.providers.base import LOCAL, PROVIDERS
from workers.runtime.context import Context
from workers.runtime.registry import handles

# No index serves the key's name, because every write would pay for it. A step scans this many.
PAGE_ROWS = 2000
_AT_ONCE = 8
_FIRST = str(UUID(int=0))
# However many keys a silent provider has, it holds one of the worker's threads.
_turns = {kind: threading.Lock() for kind in PROVIDERS}
_PAGE = """
    SELECT id, is_null, key,
           CASE WHEN encryption ->> 'key' = %s AND (encryption ->> 'key_version')::integer < %s
           THEN (SELECT name FROM bucket b WHERE b.id = bucket_id) END
      FROM version WHERE id > %s::uuid ORDER BY id LIMIT %s
"""


@handles(REWRAP)
def rewrap(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    key = KmsKey.objects.filter(name=subject).first()
    if key is None:
        return
    with ExitStack() as turns:
        for kind in {kind for kind, _ in key.versions[key.rewrapped_version - 1 :]} - {LOCAL}:
            if not _turns[kind].acquire(blocking=False):
                raise NotYet(f"another key of the {kind} provider is being rewrapped", after_s=5)
            turns.callback(_turns[kind].release)
        yield from _steps(key, cursor)


def _steps(key: KmsKey, cursor: Any) -> Iterator[Step]:
    if not cursor or cursor["version"] != key.version:
        cursor = {"version": key.version, "after": _FIRST, "done": 0, "error": ""}
    while rows := statements.rows(_PAGE, key.name, key.version, cursor["after"], PAGE_ROWS):
        stale = [row for row in rows if row[3] is not None]
        waiting = iter(stale)
        while errors := blocking.call(_rewrap_all, waiting, key.version):
            name, error = errors[0]
            if isinstance(error, KMSDisabledException):
                raise NotYet(f"the key {key.name} is disabled", after_s=60)
            if len(errors) > _AT_ONCE:
                control.check(key)  # raises in an outage, and this page is repeated later
            cursor = cursor | {"error": f"Could not rewrap {name}: {error.message}"}
        cursor = cursor | {"after": str(rows[-1][0]), "done": cursor["done"] + len(stale)}
        yield Step(done=cursor["done"], cursor=cursor)
    if cursor["error"]:
        yield Step(done=0, cursor=cursor | {"after": _FIRST, "done": 0, "error": ""})
        raise OperationAborted(cursor["error"])
    # The operator may destroy the former key version once this job has finished.
    if any(map(missing_rows.detect, Bucket.objects.values_list("id", flat=True))):
        yield Step(done=0, cursor=cursor | {"after": _FIRST, "done": 0})
        raise NotYet(missing_rows.MESSAGE, after_s=60)
    finished = KmsKey.objects.filter(id=key.id, rewrapped_version__lt=key.version)
    finished.update(rewrapped_version=key.version)


async def _rewrap_all(
    store: Store, waiting: Iterator[Any], key_version: int
) -> list[tuple[str, StoreError]]:
    """The objects that failed. After more than a few, the rest is left in `waiting`."""
    errors: list[tuple[str, StoreError]] = []

    async def work() -> None:
        for row in waiting:
            try:
                await _rewrap_one(store, row, key_version)
            except NoSuchBucket, NoSuchKey, NoSuchVersion:
                pass  # deleted meanwhile
            except StoreError as error:
                errors.append((f"{row[3]}/{row[2]}", error))
            if len(errors) > _AT_ONCE:
                return

    async with asyncio.TaskGroup() as tasks:
        for _ in range(_AT_ONCE):
            tasks.create_task(work())
    return errors


async def _rewrap_one(store: Store, row: Any, key_version: int) -> None:
    version_id, is_null, key, bucket = row
    wire_id = wire.shown(version_id, is_null=is_null)
    found = await store.look(Question(None, bucket, key, wire_id, True))
    if found.version is None or found.version.id != version_id:
        return
    if (envelope := found.version.encryption) is not None:
        rewrapped = await data_keys.rewrap(store, envelope, key_version)
        if rewrapped != envelope:
            await amend(store, found, key, {"encryption": rewrapped.to_json()})
