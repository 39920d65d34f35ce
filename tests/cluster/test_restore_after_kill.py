"""A restore straight after a kill keeps every acknowledged write."""

import os
from contextlib import closing

import psycopg
import pytest

from tests.cluster.test_backup import files
from tests.cluster.test_going_back import contents
from tests.support.accounts import patient_client
from tests.support.local_store import SMALL, running_store

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(900)]


def test_a_restore_after_a_kill_keeps_the_last_locked_writes():
    with running_store(SMALL) as store:
        s3 = patient_client(store)
        s3.create_bucket(Bucket="ledger", ObjectLockEnabledForBucket=True)
        store.manage("backup", "create")
        # A transaction that stays open keeps all later changes out of the journal.
        with closing(psycopg.connect(store.database_url)) as older:
            older.execute("SELECT pg_current_xact_id()")
            bodies = {str(size): os.urandom(size) for size in (10, 900_000, 2000, 50_000)}
            for key, body in bodies.items():
                s3.put_object(Bucket="ledger", Key=key, Body=body, ObjectLockLegalHoldStatus="ON")
            store.kill_everything()
        journal = set(files(store, "journal/*"))

        store.manage("backup", "restore", "--dry-run")
        assert set(files(store, "journal/*")) == journal
        assert store.manage_json("backup", "restore")["last_changes_warning"] == ""
        assert set(files(store, "journal/*")) > journal

        store.start()
        assert contents(s3, "ledger") == bodies
        for key in bodies:
            assert s3.head_object(Bucket="ledger", Key=key)["ObjectLockLegalHoldStatus"] == "ON"
