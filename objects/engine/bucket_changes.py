"""Changing a bucket on behalf of a principal, who is authorized again under the bucket's lock."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from django.db import transaction

from buckets import control
from buckets.configuration.access import OBJECT_WRITER, OwnershipControls
from buckets.configuration.acl import PRIVATE
from buckets.configuration.bucket import BucketConfiguration
from buckets.configuration.document import Document
from buckets.values import BucketView
from objects.metadata.found import Found
from objects.store import Store
from objstore_core.base import request_context
from objstore_core.base.config import config
from objstore_core.base.errors import BucketAlreadyExists, BucketAlreadyOwnedByYou
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.principal import SYSTEM, is_access_key
from storage_nodes.policy import policy

# Sees the bucket under its lock, and raises to prevent a change.
Precondition = Callable[[BucketView], None]

_DEFAULTS = {one.KIND: one.dumps() for one in (PRIVATE, OwnershipControls(OBJECT_WRITER))}


def actor_of(found: Found) -> str:
    """How the audit log names the caller."""
    caller = found.caller
    if caller is None or caller is SYSTEM:
        return "system" if caller else "anonymous"
    if is_access_key(caller.key_id):
        return f"{caller.account_id}/{caller.user_name}"
    context = request_context.current.get()
    return context.principal if context else caller.key_id.rpartition(":")[0]


@contextmanager
def changing(found: Found) -> Iterator[BucketView]:
    """A transaction that holds the bucket's lock, with the bucket as it is now."""
    assert found.bucket is not None
    with control.locked(found.bucket.id) as row:
        bucket = BucketView.of(row)
        _authorize_again(found, bucket)
        yield bucket


def create(
    found: Found,
    documents: Sequence[Document] = (),
    *,
    storage_policy: str | None = None,
    ack: str | None = None,
    object_lock: bool = False,
    container_name: str | None = None,
) -> BucketView:
    """Create the bucket that `found` names, for the caller's tenant.

    Creating one's own bucket again succeeds if nothing that is asked for differs.
    """
    caller, name, existing = found.caller, found.question.bucket, found.bucket
    assert caller is not None
    assert name is not None
    stored: dict[str, str] = {}
    for document in sorted(documents, key=lambda one: one.KIND):
        BucketConfiguration(name, caller.canonical_id, stored).check(document)
        stored[document.KIND] = document.dumps()
    if existing is not None:
        if existing.tenant_id != caller.tenant_id:
            raise BucketAlreadyExists(bucket_name=name)
        if (
            not stored.items() <= (_DEFAULTS | existing.documents).items()
            or storage_policy not in (None, existing.storage_policy)
            or ack not in (None, existing.ack)
            or (object_lock and not existing.object_lock)
        ):
            raise BucketAlreadyOwnedByYou(bucket_name=name)
        return existing
    if PRIVATE in documents:
        del stored[PRIVATE.KIND]
    with transaction.atomic():
        _authorize_again(found, None)
        return control.create(
            caller.tenant_id,
            name,
            region=config().s3.region,
            documents=stored,
            storage_policy=storage_policy and policy(storage_policy).name,
            ack=ack,
            object_lock=object_lock,
            container_name=container_name,
            actor=actor_of(found),
        )


async def change(
    store: Store,
    found: Found,
    apply: Callable[[BucketView], object],
    precondition: Precondition | None = None,
) -> BucketView:
    """Run `apply` under the bucket's lock, with the bucket as it is then. Returns the result."""

    def run() -> BucketView:
        with changing(found) as bucket:
            if precondition is not None:
                precondition(bucket)
            apply(bucket)
            return control.get(bucket.name)

    return await store.control(run)


def configure(found: Found, document: Document) -> None:
    """Set one part of the configuration."""
    with changing(found) as bucket:
        control.configure(bucket.id, document, actor=actor_of(found))


def unconfigure(found: Found, kind: type[Document]) -> None:
    """Remove one part of the configuration, if it is set."""
    with changing(found) as bucket:
        control.delete_document(bucket.id, kind.KIND, actor=actor_of(found))


def _authorize_again(found: Found, bucket: BucketView | None) -> None:
    assert found.check is not None, "the request was never authorized"
    credential = found.question.access_key
    caller = None if credential is None else load_caller(credential)
    found.check(Found(found.question, caller, bucket, None, {}))
