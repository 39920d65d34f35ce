"""A warehouse as one caller sees it, and the loop that changes it atomically."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import TypeVar
from weakref import WeakValueDictionary

from buckets.values import BucketView
from objects.access import auditing, authorization, tables
from objects.access.evaluator import evaluate
from objects.access.request import AccessRequest
from objects.access.requester import Requester
from objects.access.screening import is_member
from objects.metadata.found import Found
from objects.store import Store
from objstore_core.base import clock
from objstore_core.base.errors import (
    AccessDenied,
    AlreadyExists,
    BucketInConflict,
    NoSuchNamespace,
    NoSuchTable,
    NoSuchView,
    NoSuchWarehouse,
    RateLimited,
    StoreError,
)
from objstore_core.base.io import progress
from objstore_core.tenants import table_credentials
from objstore_core.tenants.policy.parser import ARN_PREFIX
from objstore_core.tenants.policy.statements import Decision
from objstore_core.tenants.policy.vocabulary import TABLE_ACTIONS
from objstore_core.tenants.principal import Caller, TableScope
from objstore_features.iceberg import names, storage
from objstore_features.iceberg.files import Files
from objstore_features.iceberg.names import Name, dotted
from objstore_features.iceberg.state import Entry, Kind, State

T = TypeVar("T")

_ATTEMPTS = 20
# Changes in one process take turns, so that only processes compete for the swap.
_turns: WeakValueDictionary[tuple[int, str], asyncio.Lock] = WeakValueDictionary()


@dataclass
class Warehouse:
    """One reading of a bucket's catalog. An edit notes its change in the three lists."""

    store: Store
    who: Requester
    found: Found
    bucket: BucketView
    caller: Caller
    stored: storage.Stored
    removed: list[Entry] = field(default_factory=list)
    added: list[Entry] = field(default_factory=list)
    # The entries whose metadata files this edit has written.
    written: list[Entry] = field(default_factory=list)

    @classmethod
    async def open(cls, store: Store, who: Requester, name: str) -> Warehouse:
        """It checks no action yet, but refuses a stranger who can have none."""
        found = await authorization.find(store, who, name)
        bucket, caller = found.bucket, found.caller
        if caller is None or caller.table is not None:
            raise AccessDenied("The catalog does not accept a table's credentials.")
        if bucket and (bucket.suspended or not (is_member(found) or bucket.configuration.policy)):
            raise AccessDenied()
        if bucket is None or not bucket.plan.is_warehouse:
            raise NoSuchWarehouse()
        if bucket.plan.has_conflict:
            raise BucketInConflict()
        return cls(store, who, found, bucket, caller, await storage.load(store, bucket))

    @property
    def state(self) -> State:
        return self.stored.state

    def may(self, action: str, target: Entry) -> bool:
        return self._decide(f"s3tables:{action}", target).allowed

    def require(self, target: Entry, *actions: str) -> None:
        """Raise unless all these actions, without their `s3tables:`, are allowed."""
        for action in (f"s3tables:{one}" for one in actions):
            if not (decision := self._decide(action, target)).allowed:
                resource = f"{ARN_PREFIX}{self.bucket.name}/{_path(target)}"
                error = AccessDenied(f"{self.caller.arn} may not perform {action} on {resource}.")
                owner = {"name": self.bucket.name, "tenant_id": str(self.bucket.tenant_id)}
                error.denial = decision.describe(
                    action, resource, caller=self.caller.describe(), bucket=owner
                )
                raise error

    def request(self, operation: str, key: str) -> AccessRequest:
        return authorization.catalog_request(self.found, self.who, operation, key)

    def find(self, kind: Kind, name: Name, *actions: str) -> Entry:
        """A table or view. Only a caller who could use the name learns that it is free."""
        entry = self.state.relations.get(name)
        self.require(entry or Entry(kind, name), *actions)
        if entry is None or entry.kind != kind:
            error = NoSuchTable if kind == "table" else NoSuchView
            raise error(f"{kind.title()} does not exist: {dotted(name)}")
        return entry

    def namespace(self, name: Name) -> dict[str, str]:
        """The properties of a namespace."""
        if name not in self.state.namespaces:
            raise NoSuchNamespace(f"Namespace does not exist: {dotted(name)}")
        return self.state.namespaces[name]

    def require_free(self, kind: Kind, name: Name) -> None:
        """Raise unless the caller can give this name to a table or view."""
        self.require(Entry(kind, names.check(name)), "CreateTable")
        self.namespace(name[:-1])
        if other := self.state.relations.get(name):
            raise AlreadyExists(f"{other.kind.title()} already exists: {dotted(name)}")

    def credentials(self, entry: Entry, *, is_writable: bool) -> table_credentials.TableCredentials:
        scope = TableScope(self.bucket.id.hex, _path(entry), entry.prefixes, is_writable)
        return table_credentials.issue(self.caller, scope)

    def files(self, entry: Entry) -> Files:
        """The server reaches a table's files as a client does, and therefore no others."""
        token = self.credentials(entry, is_writable=True).token
        who = Requester(token, self.who.client, counted=self.who.counted)
        return Files(self.store, who, self.bucket.name)

    def _decide(self, action: str, target: Entry) -> Decision:
        on_files = self.request(TABLE_ACTIONS[action], target.metadata or names.folder(target.name))
        return tables.decide(evaluate, on_files, action, _path(target))


async def audit_read(store: Store, who: Requester, found: Found, action: str, name: Name) -> None:
    """Record an answer that comes from the catalog's own state, before it is sent."""
    await auditing.read(store, who, found, action, "/".join(name) or None)


async def audit_denial(
    store: Store, who: Requester, found: Found, error: StoreError, paths: list[str]
) -> None:
    """Record a refused request under each name that it concerns."""
    for path in paths:
        await auditing.denial(store, auditing.context_of(who), found.bucket, error, path)


async def locate(store: Store, bucket: BucketView, path: str) -> str:
    """The key by which S3's rights decide about what a policy names so. It trusts its caller."""
    name = tuple(path.split("/"))
    entry = (await storage.load(store, bucket)).state.relations.get(name)
    return entry.metadata if entry else names.folder(tuple(filter(None, name)))


async def change(
    store: Store, who: Requester, bucket: str, edit: Callable[[Warehouse], Awaitable[T]]
) -> T:
    """Run `edit` until its change is stored. After an error below 500, nothing has changed."""
    fenced_for = None
    turn = _turns.setdefault((id(store), bucket), asyncio.Lock())
    async with turn:
        for attempt in range(_ATTEMPTS):
            warehouse = await Warehouse.open(store, who, bucket)
            stored = warehouse.stored
            try:
                result = await edit(warehouse)
                if warehouse.removed or warehouse.added:
                    if stored.version is None and fenced_for != stored.writer:
                        await store.control(storage.fence, warehouse.bucket.id)
                        fenced_for = stored.writer
                        raise storage.Outdated
                    await _save(warehouse)
                return result
            except storage.Outdated:
                await _discard(warehouse)
            except StoreError as error:
                if error.public.status < 500:
                    await _discard(warehouse)
                raise
            progress.advance()
            await asyncio.sleep(random.uniform(0, 0.01 * attempt))
    raise RateLimited("The warehouse has too many concurrent changes. Try again.")


async def _save(warehouse: Warehouse) -> None:
    stored, removed, added = warehouse.stored, warehouse.removed, warehouse.added
    state = stored.state.changed(stored.writer, int(clock.timestamp() * 1000), removed, added)
    gone = [one for one in removed if not one.is_staged]
    has_grown = len(added) > len(gone) or any(one.properties for one in added)
    before, after = set(map(_path, gone)), {_path(one) for one in added if not one.is_staged}
    detail = {"catalog": {"removed": sorted(before - after), "written": sorted(after)}}
    if staged := [_path(one) for one in added if one.is_staged]:
        detail["catalog"]["staged"] = staged
    await storage.save(
        warehouse.store, warehouse.found, stored, state, has_grown=has_grown, audit_detail=detail
    )


async def _discard(warehouse: Warehouse) -> None:
    for entry in warehouse.written:
        await warehouse.files(entry).discard([entry.metadata])


def _path(entry: Entry) -> str:
    """What follows the bucket in a policy's resource."""
    return "/".join((*entry.name, "") if entry.kind == "namespace" else entry.name)
