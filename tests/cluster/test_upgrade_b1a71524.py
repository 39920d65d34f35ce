"""A store that release b1a71524 wrote opens whole, with every feature that it had.

`tests/golden/write_store_b1a71524.py` makes the archive.
"""

import json

import pytest
import requests

from tests.cluster.test_upgrade_4fc61f5 import SETTINGS, is_within, open_and_check
from tests.support.accounts import client_for
from tests.support.golden import refused, unpacked

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]

# Reports tell these too, and they change with time and use.
CHANGING = ("last_", "next_", "pending")


@pytest.mark.parametrize("source", [pytest.param("database", marks=pytest.mark.extended), "drives"])
def test_it_opens_and_its_unfinished_work_goes_on(source):
    with unpacked("b1a71524", SETTINGS) as store:
        store.enable_swift()
        if source == "drives":
            import_keys(store)
        open_and_check(store, source)
        check_additions(store, json.loads((store.home / "expected.json").read_text()))


def check_additions(store, expected):
    for command, report in expected["reports"].items():
        now = json.loads(store.manage(*command.split(), "--json"))
        assert report
        assert is_within(lasting(report), now), (command, now)
    assert store.manage_json("bucket", "show", "leveled")["cell"] == "east"
    check_app_key(client_for(store.access.endpoint, *expected["app"]))
    check_swift(store)


def lasting(report):
    if isinstance(report, dict):
        return {name: lasting(one) for name, one in report.items() if not name.startswith(CHANGING)}
    return [lasting(one) for one in report] if isinstance(report, list) else report


def import_keys(store):
    """The rebuild then depends on the release's export of the keys."""
    for name in ("master.key", "node.key"):
        (store.home / "keys" / name).unlink()
    passphrase = ("--passphrase-file", str(store.home / "passphrase.txt"))
    store.manage("keys", "import", str(store.home / "exported.keys"), *passphrase)


def check_app_key(app):
    photo = {"Bucket": "leveled", "Key": "raw/photo"}
    assert app.head_object(**photo)["StorageClass"] == "INTELLIGENT_TIERING"
    with refused():
        app.delete_object(**photo)


def check_swift(store):
    login = {"X-Auth-User": store.access.access_key, "X-Auth-Key": store.access.secret_key}
    granted = requests.get(f"{store.swift_url}/auth/v1.0", headers=login).headers

    def get(path):
        token = {"X-Auth-Token": granted["X-Auth-Token"]}
        return requests.get(granted["X-Storage-Url"] + path, headers=token)

    assert get("").headers["X-Account-Meta-Temp-URL-Key"] == "temporary"
    assert get("/My Videos").headers["X-Container-Meta-Colour"] == "blue"
    assert get("/My Videos/static").content == b"twoone"
    assert get("/My Videos/dynamic").content == b"onetwo"
    assert get("/My Videos/expiring").headers["X-Delete-At"] == "4070908800"
