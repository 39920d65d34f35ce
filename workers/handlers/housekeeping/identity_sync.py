"""Applies changed groups, and revokes the credentials of people who have left."""

from __future__ import annotations

from collections.abc import Iterator
from importlib import import_module
from typing import Any

from objstore_core.jobs.catalogue import IDENTITY_SYNC
from objstore_core.jobs.step import Step
from objstore_core.tenants.iam.external import IdentitySource, SyncStatus
from objstore_features.namespace import membership
from objstore_features.namespace.directory import propagation
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(IDENTITY_SYNC)
def identity_sync(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """In a namespace, the directory cell does it for all. An interrupted pass starts again."""
    here = membership.load()
    if here is not None and not here.is_directory:
        SyncStatus.objects.all().delete()
        return
    # By name, because every worker loads every handler.
    sync = import_module("objstore_features.identity.sync")
    for source in IdentitySource.objects.all():
        for _ in sync.Synchronization(source).steps():
            yield Step(done=1)
    if here is not None:
        propagation.propagate()
