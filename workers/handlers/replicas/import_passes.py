"""Runs a dry run of an import, or an import that follows its source."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from typing import Any

from objstore_core.jobs.catalogue import IMPORT_PASSES
from objstore_core.jobs.step import Step
from objstore_features.importing import following
from objstore_features.importing.run import Importer
from objstore_features.namespace.importing import SERVICES
from objstore_features.replication.models import Import
from objstore_features.replication.peers.remote_client import RemoteClient
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(IMPORT_PASSES)
def import_passes(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    run = Import.objects.filter(id=subject).first()
    if run is None:
        return
    with closing(RemoteClient(run.remote)) as client:
        is_following = run.mode == Import.Mode.FOLLOW
        steps = (
            following.steps(run, client, SERVICES)
            if is_following
            else Importer(run, client, SERVICES).steps()
        )
        with closing(steps):
            for is_idle in steps:
                yield Step(done=run.copied_versions, cursor=run.position if is_idle else None)
