"""Runs an import from another store."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from jobs.catalogue import IMPORT
from jobs.step import Step
from replication.importing.run import Importer
from replication.models import Import
from workers.context import Context
from workers.registry import handles


@handles(IMPORT)
def imports(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    run = Import.objects.filter(id=subject).first()
    if run is not None:
        for _ in Importer(run).steps():
            yield Step(done=run.copied_versions, cursor=run.position)
