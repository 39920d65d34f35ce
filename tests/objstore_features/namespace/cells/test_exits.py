"""Copies and settings that look right but are not, and the ways out of such states."""

import json
import secrets
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest

from tests.objstore_features.namespace.cells.test_witness import witness
from tests.support.cells import (
    cut,
    error_code,
    fail_over,
    protected,
    put,
    read,
    wait_for_standby,
    wait_until_connected,
)
from tests.support.local_store import free_ports

pytestmark = pytest.mark.cluster

OF_BUCKET = "bucket_id = (SELECT id FROM bucket WHERE name = %s)"


def test_a_standby_that_the_directory_does_not_name_is_incomplete(east, west):
    bucket = protected(west, east)
    with cut(east, west):
        east.sql("UPDATE namespace_bucket SET standby = '' WHERE name = %s", bucket)
        outcome = fail_over(west, east, bucket, dry_run=True)
        assert outcome["buckets"] == 0
        assert "may be out of date" in outcome["incomplete"][0]["reason"]
        outcome = fail_over(west, east, bucket, dry_run=True, include_incomplete=True)
        assert (outcome["buckets"], outcome["max_lag_s"]) == (1, None)
    wait_until_connected(east, west)


def test_a_key_that_is_disabled_only_at_the_standby_makes_it_incomplete(east, west):
    bucket, name = protected(west, east), f"key-{secrets.token_hex(4)}"
    for cell in (east, west):
        cell.rest("POST", "kms-keys", json={"name": name})
    put(west, bucket, "k", ServerSideEncryption="aws:kms", SSEKMSKeyId=name)
    wait_for_standby(bucket, west, east)
    east.rest("PATCH", f"kms-keys/{name}", json={"enabled": False})
    put(west, bucket, "other")
    west.wait(lambda: f"an enabled KMS key {name}" in west.problems(), "the report")
    assert name in fail_over(west, east, bucket, dry_run=True)["incomplete"][0]["reason"]
    east.rest("PATCH", f"kms-keys/{name}", json={"enabled": True})


@pytest.mark.extended
def test_a_merge_that_cannot_finish_can_be_given_up(east, west):
    bucket, name = protected(west, east), f"key-{secrets.token_hex(4)}"
    west.rest("POST", "kms-keys", json={"name": name})
    with cut(east, west):
        put(west, bucket, "unsendable", ServerSideEncryption="aws:kms", SSEKMSKeyId=name)
        put(west, bucket, "unsent")
        fail_over(west, east, bucket)
    wait_until_connected(east, west)
    west.wait(
        lambda: f"merge of {bucket} to east is held up. 'unsendable'" in west.problems(), "it"
    )
    west.store.manage("namespace", "resolve", bucket, "--discard")
    wait_for_standby(bucket, east, west)
    assert [read(east.s3, bucket, key) for key in ("unsent", "unsendable")] == [
        b"data",
        "NoSuchKey",
    ]


@pytest.mark.extended
def test_a_home_that_was_rolled_back_keeps_a_new_policy_and_revives_nothing(east, west):
    bucket = protected(west, east)
    put(west, bucket, "secret")
    rules = {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]}
    west.s3.put_bucket_cors(Bucket=bucket, CORSConfiguration=rules)
    wait_for_standby(bucket, west, east)
    east.link.is_cut = True
    erased = put(west, bucket, "erased")
    with west.snapshot():
        west.store.manage("namespace", "confirm", "east")
        west.patient.delete_object(Bucket=bucket, Key="erased", VersionId=erased)
        east.link.is_cut = False
        wait_until_connected(east, west)
        west.sql("SELECT setval('revision_seq', nextval('revision_seq') + 10000)")
        west.s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
        tagging = f"SELECT FROM bucket_document WHERE kind = 'tagging' AND {OF_BUCKET}"
        east.wait(lambda: east.sql(tagging, bucket), "the tags")
        wait_for_standby(bucket, west, east)
        east.link.is_cut = True
    assert read(west.s3, bucket, "erased") == "ServiceUnavailable"
    west.store.manage("namespace", "confirm", "east")
    resource = f"arn:aws:s3:::{bucket}/secret"
    statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": resource}
    west.patient.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [statement]}))
    west.s3.delete_bucket_cors(Bucket=bucket)
    east.link.is_cut = False
    west.wait(lambda: west.sql(tagging, bucket), "the tags to come back")
    wait_for_standby(bucket, west, east)
    assert [read(west.s3, bucket, key) for key in ("secret", "erased")] == [
        "AccessDenied",
        "NoSuchKey",
    ]
    assert error_code(west.s3.get_bucket_cors, Bucket=bucket) == "NoSuchCORSConfiguration"
    assert "tagging was taken back from east" in west.problems()
    west.rest("DELETE", "namespace/notices")
    wait_until_connected(east, west)


@pytest.mark.extended
def test_a_deleted_bucket_is_closed_before_its_restored_cell_has_rejoined(east, west):
    bucket = west.bucket()
    put(west, bucket, "k")
    moment = west.back_up()
    west.s3.delete_object(Bucket=bucket, Key="k")
    west.s3.delete_bucket(Bucket=bucket)
    listed = "SELECT FROM namespace_bucket WHERE name = %s"
    west.wait(lambda: not west.sql(listed, bucket), "the name to be free")
    with cut(east, west):
        assert f"The deleted bucket {bucket} is back" in west.restore("--to", moment)
        assert error_code(west.s3.put_object, Bucket=bucket, Key="new", Body=b"") == "NoSuchBucket"
    wait_until_connected(east, west)
    west.store.manage("namespace", "resolve", bucket, "--open")
    assert read(east.patient, bucket, "k") == b"data"


@pytest.mark.extended
def test_automatic_failover_stays_on_while_a_cell_with_a_lease_is_cut_off(east, west, tmp_path):
    def change(expect=None, **body):
        return east.rest("PATCH", "namespace/auto-failover", expect, json=body)

    for wrong in ("a.invalid,b.invalid", "127.0.0.1:65535", ","):
        assert "one HOST" in change(400, is_on=True, witness=wrong).text
    token = change(is_on=True, witness=f"127.0.0.1:{free_ports(2)[0]}").json()["witness_token"]
    with witness(tmp_path, token):
        west.wait(lambda: west.get("namespace")["auto_failover"]["state"] == "on", "the leases")
        east.link.is_cut = west.link.is_cut = True
        try:
            assert "west has a lease" in change(503, is_on=False).text
        finally:
            east.link.is_cut = west.link.is_cut = False
        wait_until_connected(east, west)
        assert change(is_on=False).json()["state"] == "off"


@pytest.mark.extended
def test_a_rotation_from_another_cell_succeeds_and_spares_a_forwarded_upload(east, west):
    named, piece = {"Bucket": east.bucket(), "Key": "slow"}, b"x" * 200_000
    put(west, named["Bucket"], "first")
    with ThreadPoolExecutor() as threads:
        rotation = threads.submit(west.store.manage, "namespace", "rotate-secret")

        def body():
            for left in range(100, 0, -1):
                yield piece
                time.sleep(0.5 if not rotation.done() else 3 * (left == 2))

        url = urlsplit(west.s3.generate_presigned_url("put_object", named))
        with closing(HTTPConnection(url.netloc)) as connection:
            length = {"Content-Length": str(100 * len(piece))}
            connection.request("PUT", f"{url.path}?{url.query}", body(), length)
            assert connection.getresponse().status == 200
        assert "a new secret" in rotation.result()
    wait_until_connected(east, west)
