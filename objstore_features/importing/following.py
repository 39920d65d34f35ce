"""Follow mode: one pass after another, until one that began after the request to finish."""

from __future__ import annotations

from collections.abc import Generator
from contextlib import closing
from dataclasses import asdict

from django.db import transaction

from objstore_core.base import clock
from objstore_core.jobs.step import NotYet
from objstore_features.importing.run import Importer
from objstore_features.importing.services import Services
from objstore_features.importing.source import list_buckets
from objstore_features.replication.errors import reason_of
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.models import Import
from objstore_features.replication.peers.remote_client import CLIENT_ERRORS, RemoteClient

PAUSE_S = 3.0
IDLE = "Following; the next pass starts shortly."
_OUTAGE_WAIT_S = 10.0


def steps(run: Import, client: RemoteClient, services: Services) -> Generator[bool]:
    """As `Importer.steps`. Between two passes it raises `NotYet`."""
    while not run.finished:
        if not run.state.get("began") or _must_give_way(run):
            _begin(run, client)
        with closing(Importer(run, client, services).steps()) as of_pass:
            for is_idle in of_pass:
                yield is_idle
                if _must_give_way(run):
                    break
        if not (run.finished or _must_give_way(run)):
            raise NotYet(IDLE, after_s=PAUSE_S)


def _must_give_way(run: Import) -> bool:
    """A pass that began before the request cannot finish the import, and applications wait."""
    asked = Import.objects.filter(id=run.id, finish_requested__isnull=False)
    return not run.state.get("is_final") and asked.exists()


def _begin(run: Import, client: RemoteClient) -> None:
    # Before the first listing, so that the last pass sees all that preceded the request.
    run.refresh_from_db(fields=["finish_requested"])
    began, report, seen = clock.now(), Report(), set(run.state.get("seen", ()))
    if run.state["all_buckets"]:
        try:
            run.buckets = list_buckets(client)
        except CLIENT_ERRORS as error:
            raise NotYet(reason_of(error), after_s=_OUTAGE_WAIT_S) from error
        # Without any of its buckets, it is more likely another server than an emptied one.
        problem = "extra" if seen & set(run.buckets) else "bucket"
        for name in sorted(seen - set(run.buckets)):
            report.add(problem, bucket=name, detail="The source no longer has it. It was kept.")
    run.state |= {
        "began": began.isoformat(),
        "is_final": run.finish_requested is not None,
        "seen": sorted(seen | set(run.buckets)),
    }
    run.position, run.comparison, run.report = None, None, asdict(report)
    with transaction.atomic():
        run.items.all().delete()
        run.save(update_fields=["buckets", "state", "position", "comparison", "report"])
