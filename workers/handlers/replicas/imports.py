"""Runs an import from another store."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from typing import Any

from objstore_core.jobs.catalogue import IMPORT
from objstore_core.jobs.step import Step
from objstore_features.importing.run import Importer
from objstore_features.namespace.importing import SERVICES
from objstore_features.replication.models import Import
from objstore_features.replication.peers.remote_client import RemoteClient
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(IMPORT)
def imports(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    run = Import.objects.filter(id=subject).first()
    if run is None:
        return
    with (
        closing(RemoteClient(run.remote)) as client,
        closing(Importer(run, client, SERVICES).steps()) as steps,
    ):
        for is_idle in steps:
            # Without a cursor the time slice does not end, which would cancel a piece.
            yield Step(done=run.copied_versions, cursor=run.position if is_idle else None)
