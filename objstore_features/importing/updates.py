"""Applying the source's later changes to a version that is here: tags, locks and deletion."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any
from uuid import UUID

import msgspec

from buckets.values import BucketView
from objects.access.parameters import Parameters
from objects.engine.amending import amend
from objects.metadata.commits import Row
from objects.metadata.found import Found
from objects.metadata.outcomes import refusal
from objects.store import Store
from objects.values.lock_state import Lock
from objects.values.validation import object_tags
from objstore_features.replication.access import permissions
from objstore_features.replication.access.permissions import INTERNAL, Permission, unless_denied
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import Refused

# What can change of a version, as JSON: `tags`, `retention` and `hold`.
Attributes = dict[str, Any]


def attributes(tags: dict[str, str], lock: Lock) -> Attributes:
    retention = [lock.mode, lock.until.timestamp()] if lock.mode and lock.until else None
    return {"tags": tags, "retention": retention, "hold": bool(lock.hold)}


class ImportedCopy:
    """A version here. `known` is what the source had when it was last read, if that is recorded."""

    def __init__(
        self,
        store: Store,
        principal: Principal,
        bucket: BucketView,
        key: str,
        identity: UUID,
        known: Attributes | None,
    ) -> None:
        self._store, self._principal, self._bucket = store, principal, bucket
        self._key, self._identity, self._known = key, identity, known

    async def update(self, theirs: Attributes) -> None:
        """Take what has changed at the source. `Refused` if it has also changed here."""
        if (found := await self._find()) is None:
            return
        ours = _attributes_of(found)
        # Without a record, the source's tags win, and a lock is only ever added.
        known = self._known or {"tags": ours["tags"], "retention": None, "hold": False}
        for name, value in theirs.items():
            if value in (ours[name], known[name]):
                continue
            if ours[name] != known[name]:
                raise Refused(f"Both sides have changed the version's {name}. Ours was kept.")
            await self._set(found, name, value)

    async def remove(self) -> None:
        """Delete it for good. `Refused` if its tags or lock were changed here."""
        if (found := await self._find()) is None:
            return
        version, ours = found.version, _attributes_of(found)
        assert version is not None
        if ours != (self._known or attributes(ours["tags"], Lock())):
            raise Refused("The source has deleted the version, but it was changed here and kept.")
        is_plain = version.is_null and not (found.bucket and found.bucket.plan.has_mfa_delete)
        action = "s3:DeleteObject" if is_plain else "s3:DeleteObjectVersion"
        wanted = [Permission(action), *unless_denied("s3:ReplicateDelete")]
        if ours["retention"]:
            wanted.append(Permission("s3:BypassGovernanceRetention"))
        self._require(found, "DeleteObject", wanted, Parameters())
        if ours["hold"]:  # the source cannot have deleted it without lifting that
            await self._set(found, "hold", False)
        body = {
            "bucket_id": self._bucket.id,
            "key": self._key,
            "version_id": None if version.is_null else version.id,
            "bypass": bool(ours["retention"]),
        }
        # The condition keeps an object that has replaced the null version meanwhile.
        row = Row("delete_version", found, self._key, body, conditions={"id": version.id})
        if (outcome := await self._store.commit(row, found)).outcome not in (
            "done",
            "precondition",
        ):
            raise refusal(outcome, row)

    async def _set(self, found: Found, name: str, value: Any) -> None:
        columns: dict[str, Any]
        if name == "tags":
            wanted = [
                Permission("s3:PutObjectVersionTagging"),
                *unless_denied("s3:PutObjectTagging", "s3:ReplicateTags"),
            ]
            self._require(found, "PutObjectTagging", wanted, Parameters(tags=value))
            columns = {"tags": object_tags(value.items())}
        elif name == "hold":
            wanted = [Permission("s3:PutObjectLegalHold")]
            self._require(found, "PutObjectLegalHold", wanted, Parameters(lock=Lock(hold=value)))
            columns = {"lock_hold": value}
        else:
            lock = Lock(value[0], datetime.fromtimestamp(value[1], UTC)) if value else Lock()
            wanted = [
                Permission("s3:PutObjectRetention"),
                *unless_denied("s3:BypassGovernanceRetention"),
            ]
            self._require(found, "PutObjectRetention", wanted, Parameters(lock=lock))
            columns = {"lock_mode": lock.mode, "lock_until": lock.until}
        await amend(self._store, found, self._key, columns, bypass_governance=name == "retention")

    def _require(
        self, found: Found, operation: str, wanted: list[Permission], given: Parameters
    ) -> None:
        assert found.version is not None
        given = replace(given, version_id=found.version.wire_id)
        needed = [
            msgspec.structs.replace(
                one, operation=operation, parameters=given, version=found.version
            )
            for one in wanted
        ]
        permissions.require(found, INTERNAL, self._key, needed)

    async def _find(self) -> Found | None:
        for wire_id in (self._identity.hex, "null"):
            found = await self._principal.look_up(self._store, self._bucket, self._key, wire_id)
            if found.version is not None and found.version.id == self._identity:
                return found
        return None


def _attributes_of(found: Found) -> Attributes:
    assert found.version is not None
    return attributes(found.version.tags, found.version.lock)
