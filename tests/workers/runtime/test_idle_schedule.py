"""An idle store queues no periodic job, and each kind of work ends that."""

import json

import pytest
from django.contrib.postgres.functions import TransactionNow
from django.db import transaction

from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import FAMILIES
from objstore_features.backup import due
from objstore_features.backup.models import BackupState
from workers.runtime.beat import queue_due

CONDITIONAL = [name for name, one in FAMILIES.items() if 0 < (one.every_s or 0) < 3600]
SEGMENT = (
    "INSERT INTO segment (id, storage_policy, layout, state, epoch, owner, lease_until, drives)"
    " VALUES (gen_random_uuid(), 'ec-6-3', 'replicated', '{}', 1, 'x',"
    " now() - interval '1 s', '{{1,2,3}}')"
)
CHECKED = "INSERT INTO metadata_check (checked, origin) VALUES (now(), journal_origin())"
PASS = """
    INSERT INTO job_done
    SELECT (jsonb_populate_record(NULL::job_done, to_jsonb(job) || jsonb_build_object(
        'id', gen_random_uuid(), 'finished', now(), 'outcome', 'done',
        'cursor', '00000000-0000-0000-0000-000000000000'))).*
      FROM job, generate_series(1, 2) WHERE family IN ('collect', 'compact')
"""


@pytest.fixture(autouse=True)
def idle(journaled):
    queue_due()
    statements.changed(PASS)
    statements.changed(CHECKED)
    statements.changed("DELETE FROM job")
    statements.changed("UPDATE journal_state SET copied = now() - interval '1 day'")


def with_work(**settings):
    """In one transaction, so that no boundary of ten minutes can fall between the two."""
    settings = {"trash_s": 86400, "compact_after_s": 0, "backup_is_due": False} | settings
    with transaction.atomic():
        statements.changed("UPDATE job_family SET last_slot = now()")
        BackupState.change(archived=TransactionNow())
        query = "SELECT name FROM unnest(%s::text[]) name WHERE slot_has_work(name, %s::jsonb)"
        return {name for (name,) in statements.rows(query, CONDITIONAL, json.dumps(settings))}


def test_an_idle_store_has_no_work():
    BackupState.change(chain="chain")
    assert with_work() == set()


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("collect", SEGMENT.format("dead")),
        ("collect", SEGMENT.format("sealed")),
        ("collect", "UPDATE journal_state SET copied = now()"),
        ("collect", "UPDATE job_done SET cursor = to_jsonb(gen_random_uuid())"),
        ("compact", f"{SEGMENT.format('sealed')}; UPDATE journal_state SET copied = now()"),
        ("check_recent", f"{SEGMENT.format('sealed')}; UPDATE journal_state SET copied = now()"),
        (
            "backup",
            "UPDATE backup_state SET destination = 'x', maintained = now(), degraded_files = 1",
        ),
        ("backup_wal", "UPDATE backup_state SET chain = 'chain', wal_error = 'full'"),
        ("backup_wal", "UPDATE backup_state SET chain = 'chain'; DELETE FROM journal_state"),
        ("scrub_metadata", "UPDATE metadata_check SET checked = now() + interval '1 day'"),
        ("survey", "UPDATE job_family SET interval_s = 20 WHERE name = 'survey'"),
    ],
)
def test_work_is_noticed(name, cause):
    statements.changed(cause)
    assert name in with_work()


def test_a_due_backup_is_noticed():
    assert with_work(backup_is_due=True) == {"backup"}


def test_the_beat_of_an_earlier_release_still_queues_everything():
    statements.changed("UPDATE job_family SET last_slot = now() - interval '31 s'")
    assert statements.one("SELECT bool_and(slot_is_worth_it(name)) FROM job_family")


@pytest.mark.parametrize(
    ("change", "may_wait"),
    [
        ("SELECT 1", True),
        ("UPDATE journal_state SET copied = now()", False),
        ("UPDATE backup_state SET wal_error = 'failed'", False),
        ("UPDATE backup_state SET destination = '/backups'", False),
        ("UPDATE backup_state SET archived_lsn = archived_lsn - (1 << 30)", False),
    ],
)
def test_only_an_idle_store_spares_its_drives_the_wal(change, may_wait):
    lsn = statements.one("SELECT (pg_current_wal_lsn() - '0/0')::bigint")
    BackupState.change(chain="a", destination="drives", archived=TransactionNow(), archived_lsn=lsn)
    statements.changed(change)
    assert due.may_wal_wait() is may_wait


def test_only_real_work_wakes_a_sleeping_store():
    assert with_work(is_asleep=True, backup_is_due=True) == {"backup"}
    query = "SELECT slot_has_work('backup_wal', jsonb_build_object('is_asleep', %s))"
    with transaction.atomic():
        statements.changed(
            "CREATE OR REPLACE FUNCTION store_active_since(since timestamptz) RETURNS boolean"
            " LANGUAGE sql AS 'SELECT false'; UPDATE job_family SET last_slot = now();"
            " UPDATE backup_state SET chain = 'a', archived = now() - interval '20 min'"
        )
        assert [statements.one(query, is_asleep) for is_asleep in (False, True)] == [True, False]
        transaction.set_rollback(True)
