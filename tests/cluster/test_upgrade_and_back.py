"""A store goes back to the previous release by the upgrade guide's steps, and is upgraded again."""

import os
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
from botocore.exceptions import ClientError

from tests.cluster.test_going_back import contents, works
from tests.support.accounts import patient_client
from tests.support.local_store import running_store
from tests.support.releases import check_out, install_as_released, run_from
from tests.support.repository import REPOSITORY

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(900)]

DENY = """{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Principal": "*",
    "Action": "s3:GetObject", "Resource": "arn:aws:s3:::closed/*"}]}"""


def assert_is_protected(store, revoked, locked, versions):
    s3 = patient_client(store)
    assert not works(store, revoked)
    assert contents(s3, "locked") == locked
    for key, version in versions.items():
        with pytest.raises(ClientError, match="AccessDenied"):
            s3.delete_object(Bucket="locked", Key=key, VersionId=version)
    with pytest.raises(ClientError, match="AccessDenied"):
        s3.get_object(Bucket="closed", Key="secret")


def test_going_back_to_afb25c72_keeps_the_later_revocations_and_locks(tmp_path):
    check_out("afb25c72", tmp_path)
    python = install_as_released("afb25c72", tmp_path)
    with running_store(before_start=lambda store: run_from(store, tmp_path, python)) as store:
        s3, versions = patient_client(store), {}
        plain = {"small": os.urandom(2000), "large": os.urandom(900_000)}
        locked = {"held later": os.urandom(2000)}

        def put_locked(key, **options):
            written = s3.put_object(Bucket="locked", Key=key, Body=locked[key], **options)
            versions[key] = written["VersionId"]

        s3.create_bucket(Bucket="plain")
        s3.create_bucket(Bucket="closed")
        s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
        for key, body in plain.items():
            s3.put_object(Bucket="plain", Key=key, Body=body, ServerSideEncryption="AES256")
        s3.put_object(Bucket="closed", Key="secret", Body=b"secret")
        put_locked("held later")
        revoked = store.manage_json("key", "create", "--tenant", "default")
        assert works(store, revoked)
        backup = store.manage_json("backup", "create")
        [(before_upgrade,)] = store.sql("SELECT clock_timestamp()")
        store.stop()

        run_from(store, REPOSITORY)
        store.start()
        store.manage("key", "delete", revoked["access_key"])
        s3.put_bucket_policy(Bucket="closed", Policy=DENY)
        s3.put_object_legal_hold(Bucket="locked", Key="held later", LegalHold={"Status": "ON"})
        retention = {
            "ObjectLockMode": "COMPLIANCE",
            "ObjectLockRetainUntilDate": datetime.now(UTC) + timedelta(days=1),
        }
        later = {f"later {n}": os.urandom((3000, 300_000, 700_000)[n % 3]) for n in range(24)}
        locked |= later
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda key: put_locked(key, **retention), later))
        s3.put_object(Bucket="plain", Key="given up", Body=b"written after the target")
        s3.delete_object(Bucket="plain", Key="large")
        store.manage("backup", "create")
        store.stop()

        run_from(store, tmp_path, python)
        store.manage(
            "backup", "restore", "--backup", backup["id"], "--to", before_upgrade.isoformat()
        )
        store.start()
        assert_is_protected(store, revoked, locked, versions)
        assert contents(s3, "plain") == plain
        plain["after going back"] = os.urandom(900_000)
        s3.put_object(Bucket="plain", Key="after going back", Body=plain["after going back"])
        store.stop()

        run_from(store, REPOSITORY)
        store.start()
        assert_is_protected(store, revoked, locked, versions)
        assert contents(s3, "plain") == plain
        store.manage("cluster", "verify")
        store.assert_no_alarm()
