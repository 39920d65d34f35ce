"""A store that release 64b3c7ce wrote opens whole, with every feature that it had.

`tests/golden/write_store_64b3c7ce.py` makes the archive.
"""

import json
from base64 import b32decode

import paramiko
import pytest
from django_otp.oath import totp
from minio.credentials import LdapIdentityProvider
from pyiceberg.catalog import load_catalog

from tests.cluster.test_upgrade_4fc61f5 import SETTINGS, open_and_check
from tests.cluster.test_upgrade_b1a71524 import check_additions, import_keys
from tests.support.accounts import client_for, patient_client
from tests.support.golden import refused, unpacked
from tests.support.local_store import wait_for
from tests.support.slapd import PASSWORD, running_slapd

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]


@pytest.mark.parametrize("source", ["database", pytest.param("drives", marks=pytest.mark.extended)])
def test_it_opens_and_its_unfinished_work_goes_on(source):
    with unpacked("64b3c7ce", SETTINGS) as store:
        enable_features(store)
        marks = {path: path.read_bytes() for path in store.home.glob("drives/**/history.json")}
        assert marks
        if source == "drives":
            import_keys(store)
        open_and_check(store, source)

        wait_for(lambda: all(path.read_bytes() != old for path, old in marks.items()), "new marks")
        check_features(store)


def enable_features(store):
    store._settings["OBJSTORE_APPLY"] = str(store.home / "first" / "store.yaml")
    store.enable_swift()
    store.enable_sftp()


def check_features(store):
    expected = json.loads((store.home / "expected.json").read_text())
    s3 = patient_client(store)
    assert not cluster_status(store)["collection"]["held"]
    check_sftp(store)
    check_additions(store, expected)
    check_declarations(store, s3)
    check_iceberg(store)
    check_directory(store)
    check_mfa_delete(s3, expected["mfa_key"])
    check_audit_trail(store, s3)
    # Commands work only if `objstore-server.json` still makes them ignore this.
    store._settings["DATABASE_URL"] = f"postgresql:///app?host={store.home}/absent"
    kinds = {one["kind"] for one in json.loads(store.manage("events", "list", "--json"))}
    assert kinds >= {"kafka", "amqp", "nats", "mqtt"}


def cluster_status(store):
    url, operator = store.console()
    answer = operator.get(f"{url}/api/v1/cluster/status")
    assert answer.ok, answer.text
    return answer.json()


def check_sftp(store):
    key = paramiko.Ed25519Key(filename=str(store.home / "courier-key"))
    with paramiko.Transport(("127.0.0.1", store.sftp_port)) as transport:
        transport.connect(username="courier", pkey=key)
        with transport.open_sftp_client().open("/june.csv") as file:
            assert file.read() == b"4200"


def check_declarations(store, s3):
    """The store was started with the earlier version of the file, and has recognized it as such."""
    assert s3.get_bucket_tagging(Bucket="declared")["TagSet"][0]["Value"] == "second"
    assert "0 changed, 5 unchanged" in store.manage(
        "apply", str(store.home / "second" / "store.yaml")
    )
    shop = client_for(store.access.endpoint, "shop-key", "a-throwaway-secret")
    assert shop.list_objects_v2(Bucket="declared")["KeyCount"] == 0


def check_iceberg(store):
    access = store.access
    credential = f"{access.access_key}:{access.secret_key}"
    catalog = load_catalog(
        uri=f"{access.endpoint}/_iceberg", warehouse="lake", credential=credential
    )
    orders = catalog.load_table("sales.orders")
    orders.append(orders.scan().to_arrow())
    assert sorted(orders.refresh().scan().to_arrow()["id"].to_pylist()) == [1, 1, 2, 2]


def check_directory(store):
    assert "analyst" in store.manage("identity", "accounts", "corp")
    with running_slapd(store.home) as slapd:
        store.manage("identity", "set", "corp", "--servers", slapd.url)
        assert (
            LdapIdentityProvider(store.access.endpoint, "analyst", PASSWORD)
            .retrieve()
            .session_token
        )


def check_mfa_delete(s3, key):
    address = {"Bucket": "ledgers", "Key": "entry"}
    address["VersionId"] = s3.put_object(**address)["VersionId"]
    with refused():
        s3.delete_object(**address)
    s3.delete_object(**address, MFA=f"admin {totp(b32decode(key), drift=1):06d}")


def check_audit_trail(store, s3):
    """The read over SFTP continues the release's chain."""

    def delivered():
        files = s3.list_objects_v2(Bucket="evidence")["Contents"]
        return b"".join(
            s3.get_object(Bucket="evidence", Key=one["Key"])["Body"].read() for one in files
        )

    wait_for(lambda: b"sftp" in delivered(), "the new record", tail=store.log_tail)
    assert b"draft.csv" in delivered()
    store.manage("audit", "verify", "payroll")
