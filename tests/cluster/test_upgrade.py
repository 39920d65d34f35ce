"""A store that an earlier release wrote opens whole, from its database or from its drives alone.

`tests/golden/write_store.py` makes the archives; `store-0.1.0` was written by commit c5b0012.
"""

import hashlib
import json
import shutil

import psycopg
import pytest
from botocore import UNSIGNED

from tests.support.accounts import client_for, patient_client
from tests.support.golden import JOURNALED, rebuild, refused, restore_database, unpacked
from tests.support.local_store import SMALL, wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]

# The archive's open upload gets older every day.
SETTINGS = SMALL | {"OBJSTORE_JOBS_UPLOAD_TTL_S": str(50 * 365 * 86_400)}
CONSOLE_USER = """
from django.contrib.auth.models import User
user = User.objects.get(username="auditor")
print(user.check_password("golden-password"), *sorted(user.get_all_permissions()))
"""


@pytest.fixture
def store():
    with unpacked("0.1.0", SETTINGS) as store:
        yield store


def test_it_opens_after_an_upgrade_and_its_console_users_then_survive_a_rebuild(store):
    restore_database(store.home)
    store.start()
    check_contents(store)
    check_writes(store)

    with psycopg.connect(store.database_url, autocommit=True) as database:
        wait_for(lambda: database.execute(JOURNALED).rowcount, "the journal", tail=store.log_tail)
    store.kill_everything()
    shutil.rmtree(store.home / "postgresql")
    rebuild(store)

    check_contents(store)
    assert "True buckets.view_bucket tenants.view_audit" in store.manage(
        "shell", "-c", CONSOLE_USER
    )


@pytest.mark.extended
def test_it_is_rebuilt_from_its_drives_alone(store):
    rebuild(store)

    check_contents(store)
    check_writes(store)


def check_contents(store):
    expected = json.loads((store.home / "expected.json").read_text())
    client, endpoint = patient_client(store), store.access.endpoint
    anonymous = client_for(endpoint, "", "", signature_version=UNSIGNED)
    for stored in expected["objects"]:
        answer = client.get_object(**stored["address"])
        assert hashlib.sha256(answer["Body"].read()).hexdigest() == stored["sha256"]
        assert answer["ETag"] == stored["etag"]
        # Release 0.1.0 stored public-read without effect. An upgrade must not publish that data.
        with refused():
            anonymous.get_object(**stored["address"])
    with refused():
        anonymous.list_objects_v2(Bucket="public")

    listed = client.list_object_versions(Bucket="versioned")
    versions = [stored["address"].get("VersionId") for stored in reversed(expected["objects"])]
    assert [one["VersionId"] for one in listed["Versions"]] == list(filter(None, versions))
    assert [one["IsLatest"] for one in listed["DeleteMarkers"]] == [True]
    for key, storage_class in (("glacier", "GLACIER"), ("infrequent", "STANDARD_IA")):
        assert client.head_object(Bucket="plain", Key=key)["StorageClass"] == storage_class
    described = {"Bucket": "plain", "Key": "déjà vu"}
    assert client.head_object(**described)["Metadata"] == {"a": "b"}
    assert client.get_object_tagging(**described)["TagSet"] == [{"Key": "c", "Value": "d"}]
    assert client.get_bucket_tagging(Bucket="plain")["TagSet"] == [{"Key": "team", "Value": "a"}]

    reader, disabled = (
        client_for(endpoint, expected[name]["access_key"], expected[name]["secret_key"])
        for name in ("reader", "disabled")
    )
    assert reader.get_object(Bucket="plain", Key="last")["Body"].read() == b"in an open pack"
    with refused():
        reader.delete_object(Bucket="plain", Key="last")
    with refused():
        disabled.list_buckets()


def check_writes(store):
    upload = json.loads((store.home / "expected.json").read_text())["upload"]
    client = patient_client(store)
    client.upload_part(**upload, PartNumber=2, Body=b"second")
    parts = [
        {"PartNumber": part["PartNumber"], "ETag": part["ETag"]}
        for part in client.list_parts(**upload)["Parts"]
    ]
    client.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})

    body = client.get_object(Bucket="plain", Key="multipart")["Body"].read()
    assert body == b"first" * 20_000 + b"second"
