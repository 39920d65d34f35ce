"""A running store measures its database's disk, and refuses writes while one is full."""

import json

import psycopg
import pytest
from botocore.exceptions import ClientError

from tests.support.accounts import client_for
from tests.support.local_store import running_store, wait_for

pytestmark = pytest.mark.cluster

# Filling the machine's disk would disturb other tests, so another host reports a full one.
_REPORT = """
    INSERT INTO database_disk (id, name, is_standby, size_bytes, free_bytes, state, measured)
    VALUES ('other', 'other:/data', false, 100, 1, 'full', now() + interval '1 hour')
"""


def test_writes_are_refused_while_the_disk_is_full_and_resume_by_themselves():
    with (
        running_store(on_disk=True) as store,
        psycopg.connect(store.database_url, autocommit=True) as database,
    ):
        s3 = client_for(store.access.endpoint, store.access.access_key, store.access.secret_key)

        def put(key="probe"):
            try:
                s3.put_object(Bucket="bucket", Key=key, Body=b"content")
            except ClientError as error:
                return error.response["Error"]["Code"]
            return "stored"

        s3.create_bucket(Bucket="bucket")
        assert put("kept") == "stored"
        own = wait_for(lambda: database.execute("SELECT name FROM database_disk").fetchone(), "it")
        assert str(store.home / "postgresql") in own[0]

        database.execute(_REPORT)
        wait_for(lambda: put() == "StorageFull", "the refusal")
        assert s3.get_object(Bucket="bucket", Key="kept")["Body"].read() == b"content"
        s3.delete_object(Bucket="bucket", Key="kept")
        assert "Writes are refused" in store.command("status").stdout
        disks = json.loads(store.command("cluster", "status", "--json").stdout)["database_disks"]
        assert [disk["name"] for disk in disks] == ["other:/data", own[0]]

        database.execute("UPDATE database_disk SET state = 'low' WHERE id = 'other'")
        wait_for(lambda: put() == "stored", "writes to resume")
