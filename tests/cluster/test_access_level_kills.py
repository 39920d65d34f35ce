"""An object is archived while a worker is killed, survives a rebuild, and is restored."""

import shutil

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.cluster.test_tier_kills import CONTENT, WHERE, kill_midway, sql, store
from tests.support.local_store import wait_for

__all__ = ["store"]
pytestmark = [pytest.mark.extended, pytest.mark.timeout(900)]


def test_levels_survive_a_kill_and_a_rebuild_and_read_times_start_again(store, tmp_path):
    tier, access = tmp_path / "tier", store.access
    backend = ("--backend=tests.support.slow_tier.SlowStorage", f"--option=location={tier}")
    store.manage("tier", "add", "VAULT", *backend)
    s3 = boto3.client(
        "s3",
        endpoint_url=access.endpoint,
        region_name="us-east-1",
        aws_access_key_id=access.access_key,
        aws_secret_access_key=access.secret_key,
    )
    s3.create_bucket(Bucket="archive")
    other, in_class = WHERE | {"Key": "other"}, {"StorageClass": "INTELLIGENT_TIERING"}
    s3.put_object(**WHERE, Body=CONTENT, ServerSideEncryption="AES256", **in_class)
    s3.put_object(**other, Body=CONTENT[:200_000], **in_class)
    store.manage("tiering", "set", "infrequent", "--storage-policy=rep-2")
    store.manage("tiering", "set", "archive", "--tier=VAULT")
    store.manage("tiering", "add-rule", "archive", "r", "--prefix=large", "--archive-days=90")

    def scan_after(days):
        store.manage("jobs", "run", "access_scan", "--wait")
        sql(store, f"UPDATE object_access SET last_read = now() - '{days} d'::interval RETURNING 1")
        store.manage("jobs", "run", "access_scan", "--wait")

    def levels():
        return [
            row[0] for row in sql(store, "SELECT tiering ->> 'level' FROM version ORDER BY key")
        ]

    scan_after(100)
    kill_midway(store, "transition")
    store.manage("jobs", "run", "transition", "--wait")
    assert levels() == ["archive", "infrequent"]

    store.stop()
    shutil.rmtree(store.home / "postgresql")
    assert store.manage_json("rebuild")["versions_unreadable"] == 0
    store.start()
    store.manage("jobs", "run", "access_scan", "--wait")
    assert levels() == ["archive", "infrequent"]
    assert store.manage_json("tiering", "usage")["unread"][0]["objects"] == 2
    with pytest.raises(ClientError, match="InvalidObjectState"):
        s3.get_object(**WHERE)

    s3.restore_object(**WHERE, RestoreRequest={})
    assert s3.get_object(**other)["Body"].read() == CONTENT[:200_000]
    noticed = (
        "SELECT FROM version v JOIN object_access a ON a.version_id = v.id WHERE key = 'other'"
        " AND (wants_promotion OR tiering IS NULL OR tiering ? 'next_level')"
    )
    wait_for(lambda: sql(store, noticed), "the batch of reads")
    for job in ("promote", "transition"):
        store.manage("jobs", "run", job, "--wait")
    assert levels() == [None, None]
    assert s3.get_object(**WHERE)["Body"].read() == CONTENT
