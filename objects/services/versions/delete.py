"""DELETE: of a key's current version, or of one version for good."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from objects.access import auditing, authorization, mfa
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata import version_aliases
from objects.metadata.commits import Row
from objects.metadata.found import Found
from objects.metadata.outcomes import refusal
from objects.services import denials
from objects.services.access_logs import recording
from objects.store import Store
from objects.values import wire
from objects.values.client import MFA_HEADER
from objects.values.draft import UNCONDITIONAL, Conditions
from objstore_core.base import failpoints
from objstore_core.base.errors import InternalError, NoSuchBucket, StoreError
from objstore_core.base.names import check_key, new_id

COMMITTED = failpoints.declare(
    "delete.committed", point="C8", doc="A delete is committed, its client has not been told."
)
# Entries of one request that wait in commit batches at once.
_AT_ONCE = 256


@dataclass(frozen=True, kw_only=True, slots=True)
class Entry:
    """One of many to delete."""

    key: str
    version_id: str | None = None
    conditions: Conditions = UNCONDITIONAL
    bypass_governance: bool = False


@dataclass(frozen=True, kw_only=True, slots=True)
class Deleted:
    """What a delete did. `is_marker`: a marker was made, or the version removed was one."""

    version_id: str | None
    is_marker: bool


async def delete(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    version_id: str | None = None,
    conditions: Conditions = UNCONDITIONAL,
    *,
    bypass_governance: bool = False,
) -> Deleted:
    """Delete; what is not there is deleted as well."""
    if MFA_HEADER in who.client.headers:
        await mfa.verify(store, who)
    parameters = _parameters(version_id, conditions, bypass_governance)
    found = await authorization.authorize(store, who, "DeleteObject", bucket, key, parameters)
    if version_id and wire.is_alias(version_id):
        parameters = await _resolved(store, bucket, key, parameters)
        found = await authorization.authorize(store, who, "DeleteObject", bucket, key, parameters)
        return replace(await _commit(store, found, key, parameters), version_id=version_id)
    return await _commit(store, found, key, parameters)


async def delete_many(
    store: Store, who: Requester, bucket: str, entries: Sequence[Entry]
) -> list[Deleted | StoreError]:
    """Authorize and delete each entry by itself; one outcome per entry, in order.

    As at AWS, nothing is deleted if one entry lacks the code that MFA Delete requires.
    """
    found = await authorization.find(store, who, bucket)
    if found.bucket is None:
        raise NoSuchBucket(bucket_name=bucket)
    await mfa.verify(store, who)
    checked = [_authorized(found, who, entry) for entry in entries]
    for refused in checked:
        if isinstance(refused, StoreError) and mfa.is_missing(refused):
            record = partial(
                auditing.denial, store, auditing.context_of(who), found.bucket, refused
            )
            await asyncio.gather(*map(record, {entry.key for entry in entries}))
            raise refused
    if any(isinstance(one, Parameters) for one in checked):
        await authorization.count_against_bucket(store, who, found)

    async def run(entry: Entry, parameters: Parameters | StoreError) -> Deleted | StoreError:
        if isinstance(parameters, StoreError):
            return parameters
        try:
            return await _commit_entry(store, who, found, entry.key, parameters)
        except StoreError as error:
            return error
        except Exception as cause:
            failure = InternalError()
            failure.__cause__ = cause
            return failure

    async def audited(entry: Entry, outcome: Deleted | StoreError) -> Deleted | StoreError:
        if not isinstance(outcome, StoreError):
            return outcome
        context = auditing.context_of(who)
        return await denials.audited(store, context, found.bucket, outcome, entry.key)

    outcomes: list[Deleted | StoreError] = []
    for first in range(0, len(entries), _AT_ONCE):
        chunk = slice(first, first + _AT_ONCE)
        outcomes += await asyncio.gather(*map(run, entries[chunk], checked[chunk]))
    if found.bucket.plan.audits_denials:
        outcomes = await asyncio.gather(*map(audited, entries, outcomes))
    for entry, outcome in zip(entries, outcomes, strict=True):
        recording.add_step(
            store,
            who,
            found,
            "BATCH.DELETE.OBJECT",
            entry.key,
            version_id=entry.version_id,
            error=outcome if isinstance(outcome, StoreError) else None,
            status=204,
        )
    return outcomes


def _parameters(version_id: str | None, conditions: Conditions, bypass: bool) -> Parameters:
    """A delete that names no version leaves locked data in place, so it bypasses nothing."""
    return Parameters(
        version_id=version_id,
        conditions=conditions,
        bypass_governance=bypass and version_id is not None,
    )


def _authorized(found: Found, who: Requester, entry: Entry) -> Parameters | StoreError:
    parameters = _parameters(entry.version_id, entry.conditions, entry.bypass_governance)
    try:
        authorization.require_operation(found, who, "DeleteObjects", entry.key, parameters)
        check_key(entry.key)
    except StoreError as error:
        return error
    return parameters


async def _resolved(store: Store, bucket: str, key: str, parameters: Parameters) -> Parameters:
    """With the version's own id for its alias. Authorize these too, since a Deny may name that."""
    assert parameters.version_id is not None
    own = await version_aliases.resolve(store.lanes, bucket, check_key(key), parameters.version_id)
    return replace(parameters, version_id=own.hex)


async def _commit_entry(
    store: Store, who: Requester, found: Found, key: str, parameters: Parameters
) -> Deleted:
    named = parameters.version_id
    if not (named and wire.is_alias(named)):
        return await _commit(store, found, key, parameters)
    assert found.bucket is not None
    parameters = await _resolved(store, found.bucket.name, key, parameters)
    authorization.require_operation(found, who, "DeleteObjects", key, parameters)
    return replace(await _commit(store, found, key, parameters), version_id=named)


async def _commit(store: Store, found: Found, key: str, parameters: Parameters) -> Deleted:
    bucket = found.bucket
    assert bucket is not None
    judged, version_id = parameters.conditions.as_json(), parameters.version_id
    marker = new_id()
    if version_id is None:
        body = {"id": marker, "bucket_id": bucket.id, "key": key}
        row = Row("delete", found, key, body, conditions=judged)
    else:
        version = wire.version_id(version_id)
        body = {
            "bucket_id": bucket.id,
            "key": key,
            "version_id": None if version == wire.NULL_ID else version,
            "bypass": parameters.bypass_governance and bucket.object_lock,
        }
        row = Row("delete_version", found, key, body, conditions=judged)
    outcome = await store.commit(row, found)
    if outcome.outcome != "done":
        raise refusal(outcome, row)
    COMMITTED.hit()
    if version_id is not None:
        return Deleted(version_id=version_id, is_marker=bool(outcome.is_marker))
    if not outcome.is_marker or outcome.version_id != marker:
        return Deleted(version_id=None, is_marker=False)
    return Deleted(version_id=wire.shown(marker, is_null=outcome.is_null), is_marker=True)
