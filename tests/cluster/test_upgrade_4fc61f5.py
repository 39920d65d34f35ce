"""A store that release 4fc61f5 wrote opens whole, with every feature that it had.

`tests/golden/write_store_4fc61f5.py` makes the archive.
"""

import hashlib
import json

import boto3
import psycopg
import pytest
from botocore import UNSIGNED

from tests.support.accounts import client_for, patient_client
from tests.support.golden import rebuild, refused, restore_database, unpacked
from tests.support.local_store import SMALL, wait_for
from tests.support.webhook import webhook

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]

# The archive's open upload and queued event get older every day.
DECADES = str(50 * 365 * 86_400)
SETTINGS = SMALL | {"OBJSTORE_JOBS_UPLOAD_TTL_S": DECADES, "OBJSTORE_EVENTS_RETRY_S": DECADES}
SETTINGS["OBJSTORE_NODES_DESCRIPTORS"] = "false"


@pytest.mark.parametrize("source", ["database", pytest.param("drives", marks=pytest.mark.extended)])
def test_it_opens_and_its_unfinished_work_goes_on(source):
    with unpacked("4fc61f5", SETTINGS) as store:
        open_and_check(store, source)


def open_and_check(store, source):
    if source == "database":
        restore_database(store.home)
        store.start()
    else:
        rebuild(store)
    check_contents(store, source)


def check_contents(store, source):
    expected = json.loads((store.home / "expected.json").read_text())
    url, operator = store.console()

    def rest(method, path, body=None):
        answer = operator.request(method, f"{url}/api/v1/{path}", json=body)
        assert answer.ok, answer.text
        return answer.json() if answer.content else None

    for name in ("GLACIER", "OFFSITE"):
        location = str(store.home / "tiers" / name)
        rest("PATCH", f"storage-classes/{name}", {"options": {"location": location}})
    for path, document in expected["configuration"].items():
        now = rest("GET", path)
        kept = {name: value for name, value in document.items() if "used" not in name}
        assert is_within(kept, now), (path, now)
    # This tests the connection, with the secret that the remote was registered with.
    rest("PATCH", "remotes/self", {"endpoint": store.access.endpoint})
    store.manage("cluster", "take-ownership")  # an unpacked archive is a copy
    check_objects(store, expected)
    check_access(store, expected["reader"])
    check_replication(store, rest)
    if source == "database":
        check_events(store)


def is_within(old, new):
    """Equal, except that later releases may add fields."""
    if isinstance(old, dict):
        return all(name in new and is_within(value, new[name]) for name, value in old.items())
    if isinstance(old, list):
        return len(old) == len(new) and all(map(is_within, old, new))
    return old == new


def check_objects(store, expected):
    s3 = patient_client(store)
    archived = {"Bucket": "tiered", "Key": "archived"}
    with refused():
        s3.get_object(**archived)
    s3.restore_object(**archived, RestoreRequest={"Days": 1})
    wait_for(lambda: "expiry-date" in s3.head_object(**archived)["Restore"], "the restore")
    for stored in expected["objects"]:
        address = stored["address"]
        answer = s3.get_object(**address)
        assert hashlib.sha256(answer["Body"].read()).hexdigest() == stored["sha256"], address
        assert answer["ETag"] == stored["etag"]
        is_encrypted = bool({"ServerSideEncryption", "SSECustomerAlgorithm"} & answer.keys())
        assert is_encrypted == (address["Bucket"] == "encrypted")
        if address["Bucket"] == "locked":
            with refused():
                s3.delete_object(**address, BypassGovernanceRetention=True)

    upload = expected["upload"]
    parts = [{"PartNumber": 1, "ETag": s3.list_parts(**upload)["Parts"][0]["ETag"]}]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert s3.get_object(Bucket="encrypted", Key="multipart")["Body"].read() == b"first"


def check_access(store, reader):
    endpoint, page = store.access.endpoint, {"Bucket": "site", "Key": "index.html"}
    anonymous = client_for(endpoint, "", "", signature_version=UNSIGNED)
    assert anonymous.get_object(**page)["Body"].read().startswith(b"index.html")
    with refused():
        anonymous.get_object(Bucket="tiered", Key="warm")
    member = client_for(endpoint, *reader["key"])
    assert member.head_object(Bucket="tiered", Key="warm")["StorageClass"] == "STANDARD_IA"
    with refused():
        member.delete_object(**page)
    sts = boto3.Session(*reader["key"], region_name="us-east-1").client(
        "sts", endpoint_url=endpoint
    )
    assert sts.assume_role(RoleArn=reader["role"], RoleSessionName="test")["Credentials"]


def check_replication(store, rest):
    """The version that a quota refused arrives once there is room, and none arrives twice."""
    s3 = patient_client(store)
    rest("PATCH", "buckets/replica/limits", {"quota_objects": None})

    def status():
        # One more refusal before the quota was lifted would delay the next attempt by minutes.
        with psycopg.connect(store.database_url) as database:
            database.execute(
                "UPDATE replication_transfer SET retry_at = now() WHERE retry_at > now()"
            )
        return s3.head_object(Bucket="source", Key="refused")["ReplicationStatus"]

    wait_for(lambda: status() == "COMPLETED", "the refused replica", tail=store.log_tail)
    versions = s3.list_object_versions(Bucket="replica")["Versions"]
    assert [one["Key"] for one in versions] == ["refused", "sent"]


def check_events(store):
    with webhook() as hook:
        store.manage("events", "add", "hook", "--update", "--url", hook.url)
        [record, *_] = wait_for(lambda: hook.records, "the queued event", tail=store.log_tail)
    assert record["s3"]["object"]["key"] == "undelivered"
