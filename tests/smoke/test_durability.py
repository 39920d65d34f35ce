"""One crash and one rebuild of a real store. The thorough versions are in tests/cluster."""

import random
import shutil

import psycopg
import pytest

from tests.support import campaign, faults
from tests.support.accounts import patient_client
from tests.support.campaign import Campaign
from tests.support.local_store import SMALL, running_store, wait_for

pytestmark = pytest.mark.cluster

JOURNAL_IS_CURRENT = """
SELECT FROM journal_state s
WHERE s.snapshot IS NOT NULL
  AND NOT EXISTS (SELECT FROM change c WHERE (c.xid, c.id) > (s.xid, s.id))
"""


def test_acknowledged_writes_survive_a_crash(tmp_path):
    with running_store({**SMALL, **campaign.crash_settings()}, on_disk=True) as store:
        load = Campaign(store, tmp_path / "ledger")
        load.begin()
        load.make_progress(writes=30)

        load.fire(campaign.armed(["put.durable"]))
        store.kill_everything()
        store.start()
        load.make_progress()
        result = load.finish()

        assert "put.durable" in faults.fired(store.home)
        assert result.clean, str(result)
        assert result.acknowledged >= 40


def test_objects_survive_the_loss_of_the_database_and_a_drive():
    bodies = {"small": b"packed", "large": random.Random(1).randbytes(1_500_000)}
    with running_store(on_disk=True) as store:
        s3 = patient_client(store)
        s3.create_bucket(Bucket="kept")
        for key, body in {**bodies, "deleted": b"gone"}.items():
            s3.put_object(Bucket="kept", Key=key, Body=body)
        s3.delete_object(Bucket="kept", Key="deleted")
        with psycopg.connect(store.database_url, autocommit=True) as database:
            wait_for(
                lambda: database.execute(JOURNAL_IS_CURRENT).rowcount,
                "the journal to hold every change",
                tail=store.log_tail,
            )
        store.kill_everything()
        shutil.rmtree(store.home / "postgresql")
        shutil.rmtree(store.home / "drives" / "node-1" / "drive-1")
        store.skip_migrations()

        report = store.manage_json("rebuild")
        store.start()

        assert (report["gaps"], report["segments_lost"]) == ([], [])
        keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket="kept")["Contents"]]
        assert {key: s3.get_object(Bucket="kept", Key=key)["Body"].read() for key in keys} == bodies
