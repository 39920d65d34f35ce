"""RenameObject, and renaming a folder: one transaction each, in which no bytes are copied."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from hashlib import sha256

import orjson

from buckets.values import BucketView
from objects.access import auditing, authorization, renames, screening
from objects.access.ownership import foreign_owner
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.engine import renaming
from objects.engine.renaming import PlannedRename, Token
from objects.engine.renaming import Renamed as Renamed
from objects.metadata.commits import Row
from objects.metadata.found import Found, Question
from objects.metadata.outcomes import refusal
from objects.services import table_guard
from objects.services.access_logs import recording
from objects.services.large_objects import locks
from objects.services.large_objects.assembly import LargeObject
from objects.store import Store
from objects.values import swift_headers
from objects.values.draft import Conditions
from objects.values.rename_conditions import ALWAYS
from objects.values.rename_conditions import NO_OVERWRITE as NO_OVERWRITE
from objects.values.rename_conditions import RenameConditions as RenameConditions
from objstore_core.base.errors import (
    InvalidArgument,
    InvalidRequest,
    NoSuchBucket,
    NoSuchKey,
    SlowDown,
)
from objstore_core.base.names import check_key, new_id

# The bucket's other writes wait while a folder's rename commits.
MAX_PREFIX_OBJECTS = 1000
SOURCE_HEADER = "x-amz-rename-source"

_ATTEMPTS = 5
_LOOKUPS_AT_ONCE = 100
_TOKEN = re.compile(r"[!-~]{1,64}")


async def rename(
    store: Store,
    who: Requester,
    bucket: str,
    source_key: str,
    key: str,
    *,
    source: RenameConditions = ALWAYS,
    destination: RenameConditions = ALWAYS,
    client_token: str | None = None,
) -> Renamed:
    """Give the current object of `source_key` the name `key`.

    With `destination=NO_OVERWRITE`, a name that is taken raises `PreconditionFailed`. Repeating a
    call with its `client_token` returns the first result and changes nothing.
    """
    check_key(source_key)
    check_key(key)
    if key == source_key:
        raise InvalidRequest("The source and the destination of a rename must differ.")
    async with auditing.renaming(store, who, bucket, source_key, key):
        async for target, view in _attempts(store, who, bucket):
            screening.screen(target, who, "RenameObject", key)
            found = await authorization.look_up(store, who.credential, bucket, source_key)
            replaced = None
            if destination != ALWAYS:
                replaced = await store.look(Question(None, bucket, key, wants_version=True))
            # After the look-ups, which may already show what the first request did.
            token = _token(target, client_token, source_key, key, source, destination)
            if token and (earlier := await renaming.earlier_result(store, token)):
                return earlier
            planned = await _plan(store, who, target, found, key, source, destination)
            if replaced is not None:
                planned.put.conditions = _pin(replaced, destination).as_json()
            await authorization.count_against_bucket(store, who, target)
            await _retain_segments(store, who, view, found)
            outcome, _ = await renaming.commit(store, [planned], token=token)
            if outcome.outcome == "done":
                _log(store, who, target, "SOURCE", source_key)
                return renaming.result(view, planned)
            if outcome.outcome not in {*renaming.STALE, "precondition"}:
                raise refusal(outcome, planned.put)
    raise SlowDown("The object kept changing during the rename. Try again.")


async def rename_prefix(
    store: Store,
    who: Requester,
    bucket: str,
    source_prefix: str,
    prefix: str,
    *,
    overwrite: bool = False,
) -> int:
    """Rename all the objects of a folder, or none, and return how many. Prefixes end in a slash.

    Raises `NoSuchKey` if there are none, and `InvalidRequest` past `MAX_PREFIX_OBJECTS`. If
    `prefix` has objects, it raises `PreconditionFailed`, or with `overwrite` merges the folders.
    """
    _check_prefixes(source_prefix, prefix)
    destination = ALWAYS if overwrite else NO_OVERWRITE
    async for target, view in _attempts(store, who, bucket):
        # The result reveals whether these folders have objects.
        async with auditing.renaming(store, who, bucket, source_prefix, prefix):
            for listed in [source_prefix] if overwrite else [source_prefix, prefix]:
                listing = Parameters(prefix=listed)
                authorization.require_operation(target, who, "ListObjects", None, listing)
        await authorization.count_against_bucket(store, who, target)
        sources = await _find_folder(store, who, view, source_prefix)
        if any(one.version is None or one.version.is_marker for one in sources.values()):
            continue
        plans = []
        for source_key, found in sources.items():
            check_key(key := prefix + source_key.removeprefix(source_prefix))
            async with auditing.renaming(store, who, bucket, source_key, key):
                plans.append(await _plan(store, who, target, found, key, ALWAYS, destination))
            for changed in (source_key, key):
                await table_guard.require_unused(store, view, changed)
        for found in sources.values():
            await _retain_segments(store, who, view, found)
        outcome, place = await renaming.commit(
            store, plans, prefix=source_prefix, empty_prefix=None if overwrite else prefix
        )
        if outcome.outcome == "done":
            for planned in plans:
                _log(store, who, target, "SOURCE", planned.delete.key)
                _log(store, who, target, "OBJECT", planned.put.key)
            return len(plans)
        if outcome.outcome not in renaming.STALE:
            raise refusal(outcome, plans[place].put)
    raise SlowDown("The folder kept changing during the rename. Try again.")


async def _attempts(
    store: Store, who: Requester, bucket: str
) -> AsyncIterator[tuple[Found, BucketView]]:
    """The caller and the bucket, looked up afresh for each attempt after the first."""
    for _ in range(_ATTEMPTS):
        target = await authorization.find(store, who, bucket)
        if target.bucket is None:
            raise NoSuchBucket(bucket_name=bucket)
        yield target, target.bucket
        who = replace(who, found=None)


async def _plan(
    store: Store,
    who: Requester,
    target: Found,
    found: Found,
    key: str,
    source: RenameConditions,
    destination: RenameConditions,
) -> PlannedRename:
    version = await renames.require_rename(store, who, target, found, key, source, destination)
    bucket, source_key = target.bucket, found.question.key
    assert bucket is not None
    assert source_key is not None
    if source != ALWAYS:
        large = await LargeObject.of(store, who, found)
        shown = large.version if large else version
        source.check(shown.etag, shown.last_modified, f"{SOURCE_HEADER}-")
    made = {
        "id": new_id(),
        "bucket_id": bucket.id,
        "key": key,
        "tags": version.tags,
        "acl": renames.kept_acl(bucket, version),
        "owner_id": foreign_owner(bucket, version),
        "lock_hold": False,
    }
    marker = {"id": new_id(), "bucket_id": bucket.id, "key": source_key}
    conditions = Conditions(if_none_match=destination.if_none_match).as_json()
    return PlannedRename(
        version,
        Row("put", target, key, made, conditions=conditions),
        Row("delete", target, source_key, marker),
    )


def _pin(replaced: Found, conditions: RenameConditions) -> Conditions:
    """Check the destination, and return the conditions that hold the commit to that check."""
    version = replaced.version
    if version is None or version.is_marker:
        conditions.check_absent()
        return Conditions(if_none_match="*")
    conditions.check(version.etag, version.last_modified)
    return Conditions(if_version=version.id)


async def _retain_segments(store: Store, who: Requester, bucket: BucketView, found: Found) -> None:
    """A renamed Swift manifest gets the default retention anew, so its segments need it too."""
    assert found.version is not None
    headers = found.version.headers
    if swift_headers.STATIC in headers:
        await locks.check_rewritten(store, found, who)
    elif swift_headers.DYNAMIC in headers:
        await locks.check_new_dynamic(store, bucket, headers[swift_headers.DYNAMIC])


def _check_prefixes(source_prefix: str, prefix: str) -> None:
    if not (source_prefix.endswith("/") and prefix.endswith("/")):
        raise InvalidArgument("The name of a folder must end in a slash.")
    check_key(source_prefix)
    check_key(prefix)
    if prefix.startswith(source_prefix) or source_prefix.startswith(prefix):
        raise InvalidArgument("Neither folder of a rename may contain the other.")


async def _find_folder(
    store: Store, who: Requester, bucket: BucketView, prefix: str
) -> dict[str, Found]:
    keys = await renaming.folder_keys(store, bucket, prefix, MAX_PREFIX_OBJECTS + 1)
    if not keys:
        raise NoSuchKey(key=prefix)
    if len(keys) > MAX_PREFIX_OBJECTS:
        raise InvalidRequest(
            f"A folder of more than {MAX_PREFIX_OBJECTS} objects cannot be renamed atomically."
            " Move it in parts."
        )
    found: list[Found] = []
    for start in range(0, len(keys), _LOOKUPS_AT_ONCE):
        some = keys[start : start + _LOOKUPS_AT_ONCE]
        found += await asyncio.gather(
            *(authorization.look_up(store, who.credential, bucket.name, key) for key in some)
        )
    return dict(zip(keys, found, strict=True))


def _token(target: Found, client_token: str | None, *arguments: object) -> Token | None:
    if client_token is None:
        return None
    if not _TOKEN.fullmatch(client_token):
        raise InvalidArgument(
            "A client token has 1 to 64 printable ASCII characters, and no spaces.",
            argument_name="x-amz-client-token",
        )
    assert target.bucket is not None
    user = target.caller and target.caller.arn
    return Token(_digest((target.bucket.id, user, client_token)), _digest(arguments))


def _digest(values: Sequence[object]) -> str:
    return sha256(orjson.dumps(values)).hexdigest()


def _log(store: Store, who: Requester, target: Found, resource: str, key: str) -> None:
    recording.add_step(store, who, target, f"REST.RENAME.{resource}", key)
