"""The work that is measured. Each group runs in a new process, after Django is set up."""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any
from unittest.mock import patch

import psycopg
from django.core.management import call_command
from django.test import Client

from benchmarks import search
from benchmarks.growth.fill import BUCKET
from benchmarks.growth.meter import Cost, measure
from objstore_core.base.config import config
from objstore_core.base.db.pools import Lanes
from objstore_core.base.io import bridge
from objstore_core.jobs.catalogue import (
    BACKUP,
    BACKUP_WAL,
    FAMILIES,
    INDEXES,
    LIFECYCLE,
    SURVEY,
    Family,
)
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_features.backup import base_backup
from objstore_features.events.recovery import restore_queue
from objstore_site.management.commands.rebuild import home_drives
from objstore_site.preparation.database_checks import SMALL_TABLE_BYTES
from storage_nodes.cluster.health import Health
from storage_nodes.journal.checking import database as checking
from storage_nodes.journal.checking import pages
from storage_nodes.journal.rebuild.rebuilding import rebuild as rebuild_database
from storage_nodes.node import keyfile
from workers.handlers.integrity.scrub_metadata import scrub
from workers.handlers.journaling import journal
from workers.helpers.storage import storage
from workers.runtime import beat, gauges
from workers.runtime.runner import run_job

Costs = Iterator[tuple[str, Cost]]
_RUNS = 10


def routine(versions: int) -> Costs:
    """Status, search, the survey, lifecycle, and what runs at least once a minute."""
    call_command("migrate", verbosity=0)  # a kept store may be older than the code
    _job(INDEXES)
    lanes = Lanes(config().database, misc=1, name="growth")
    health = Health(lanes, config(), keyfile.load(config().nodes.key_file))
    yield "health check", _repeated(lambda: bridge.run(health.round()))
    bridge.run(health.close())
    bridge.run(lanes.close())
    yield "survey", _repeated(partial(_job, SURVEY))
    token = json.loads((config().home / "credentials.json").read_text())["api_token"]
    client = Client(headers={"Authorization": f"Bearer {token}", "Host": "127.0.0.1"})
    yield "status", _repeated(partial(_get, client, "cluster/status"))
    yield "status --scan", _repeated(partial(_get, client, "cluster/status?scan=true"))
    yield "six searches", _repeated(partial(_search, client))
    yield "idle lifecycle pass", _repeated(partial(_job, LIFECYCLE))
    yield "gauges for /metrics", _repeated(gauges.measure)
    for family in FAMILIES.values():
        if family.every_s and family.every_s <= 60 and family not in (BACKUP, BACKUP_WAL):
            yield f"{family.name} job", _repeated(partial(_job, family))
    yield "beat tick", _repeated(beat.queue_due)


def backup(versions: int) -> Costs:
    """A base backup into a directory with its restore test, then the jobs that maintain it."""
    yield "backup and restore test", measure(lambda: base_backup.create(lambda: None), 1)
    for family in (BACKUP, BACKUP_WAL):
        yield f"{family.name} job", _repeated(partial(_job, family))
    with psycopg.connect(config().database.url) as database:
        database.execute("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
    shutil.rmtree(config().home / "backups")
    (config().home / "backups").mkdir()


def snapshot(versions: int) -> Costs:
    """A first snapshot, with its check of all pages. It goes to one drive, to save disk space.

    The journal job would make the other copies, so `routine` must not follow.
    """
    with patch("workers.helpers.storage.NICENESS", 0):  # or it would starve on busy cores
        drives = storage()
    state = journal.lineage(drives)
    with patch.object(drives, "writable", return_value=drives.writable()[:1]):
        cost = measure(lambda: journal.take_snapshot(state, drives, lambda: None), 1)
    yield "journal snapshot", cost


def checks(versions: int) -> Costs:
    """What a start checks of a large database, and the whole check. `snapshot` must precede."""
    with checking.connect() as connection:
        at_start = partial(pages.verify, connection, max_table_bytes=SMALL_TABLE_BYTES)
        yield "checks of a start", measure(at_start, 1)
    with patch("workers.helpers.storage.NICENESS", 0):
        storage()

    def whole() -> None:
        assert not scrub(repair=False).journal_problem

    yield "whole check", measure(whole, 1)


def rebuild(versions: int) -> Costs:
    """Drop the database, and rebuild it from the snapshot and the shards."""
    url = config().database.url
    with psycopg.connect(url, dbname="postgres", autocommit=True) as server:
        server.execute("DROP DATABASE objstore")
        server.execute("CREATE DATABASE objstore")
    call_command("migrate", verbosity=0)

    def run() -> None:
        report = rebuild_database(url, home_drives(config().home), finishers=[restore_queue])
        assert report.rows["version"] == report.rows["extent"] == versions, report
        assert report.shards_missing == report.versions_unreadable == 0, report

    yield "rebuild", measure(run, 1)


def _repeated(work: Callable[[], object]) -> Cost:
    work()  # imports modules and fills caches
    return measure(work, _RUNS)


def _job(family: Family) -> None:
    Job.objects.filter(family=family.name).delete()
    enqueue(family)
    outcome = run_job(Job.objects.get(family=family.name).id)
    assert outcome == "done", (family.name, outcome)


def _get(client: Client, path: str) -> Any:
    response = client.get(f"/api/v1/{path}")
    assert response.status_code == 200, response.content
    return response.json()


def _search(client: Client) -> None:
    for path in search.REQUESTS.values():
        if path.startswith("search"):
            assert len(_get(client, f"buckets/{BUCKET}/{path}")["results"]) == search.MATCHES
