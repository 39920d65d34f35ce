"""Writes the golden store of release b1a71524, for `tests/cluster/test_upgrade_b1a71524.py`.

Run it in a checkout of that release, with ports outside 12000 to 30000:

    PYTHONPATH=. python /path/to/write_store_b1a71524.py store-b1a71524.tar.xz FIRST_PORT

The store has all that the store of 4fc61f5 has, and what this release added. A roster and a backup
need running servers, so `tests/cluster/test_rolling_upgrade.py` has the release write those.
"""

import json
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import psycopg
import requests

from objstore_site.local import programs
from tests.golden import write_store_4fc61f5 as earlier
from tests.golden.write_store import JOURNALED
from tests.golden.write_store_4fc61f5 import ADDRESS, SETTINGS
from tests.support.local_store import LocalStore, wait_for

REPORTS = [
    "tiering list", "tiering rules leveled", "inventory list site", "cdn buckets", "oidc list",
    "kms list", "user list --tenant default",
]  # fmt: skip


class Writer(earlier.Writer):
    def wait_for_header(self, address, name, wanted):
        if address["Bucket"] != "locked":  # this release keeps a local copy of a locked version
            super().wait_for_header(address, name, wanted)


def swift(store):
    access = store.access
    login = {"X-Auth-User": access.access_key, "X-Auth-Key": access.secret_key}
    granted = requests.get(f"{store.swift_url}/auth/v1.0", headers=login).headers
    session, account = requests.Session(), granted["X-Storage-Url"]
    session.headers["X-Auth-Token"] = granted["X-Auth-Token"]

    def send(method, path, body=None, **headers):
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        answer = session.request(method, account + path, data=body, headers=named)
        assert answer.ok, answer.text

    send("POST", "", X_Account_Meta_Temp_URL_Key="temporary")
    send("PUT", "/My Videos", X_Container_Meta_Colour="blue")
    for name in ("one", "two"):
        send("PUT", f"/My Videos/parts/{name}", name.encode())
    manifest = json.dumps([{"path": f"/My Videos/parts/{name}"} for name in ("two", "one")])
    send("PUT", "/My Videos/static?multipart-manifest=put", manifest)
    send("PUT", "/My Videos/dynamic", b"", X_Object_Manifest="My%20Videos/parts/")
    send("PUT", "/My Videos/expiring", b"later", X_Delete_At="4070908800")


def fill_more(store, expected):
    writer, home = Writer(store), store.home
    writer.bucket("leveled")
    writer.put("leveled", "raw/photo", 20_000, StorageClass="INTELLIGENT_TIERING")
    store.manage("tiering", "set", "archive", "--tier", "GLACIER")
    store.manage("tiering", "add-rule", "leveled", "old", "--archive-days", "700")
    store.manage("inventory", "add", "site", "daily", "logs/inventory")
    (home / "secret.txt").write_text("edge" * 16)
    store.manage(
        *("cdn", "add", "edge", "--kind", "varnish", "--url", f"http://{ADDRESS}:9"),
        *("--domain", "cdn.example.net", "--secret-file", str(home / "secret.txt")),
    )
    store.manage("cdn", "attach", "leveled", "edge")
    store.manage("oidc", "create", "https://login.example.net", "--client-id", "console")
    swift(store)
    expected["objects"] += writer.objects
    app = store.manage_json("key", "create-app", "app", "--bucket", "leveled", "--access", "read")
    expected["app"] = [app["access_key"], app["secret_key"]]
    store.manage("keys", "rotate", "master")
    store.manage("namespace", "init", "--name", "east", "--address", "127.0.0.1")
    (home / "passphrase.txt").write_text("a throwaway passphrase\n")
    export = ("keys", "export", str(home / "exported.keys"))
    store.manage(*export, "--passphrase-file", str(home / "passphrase.txt"))
    expected["configuration"] = writer.configuration()
    expected["reports"] = {one: json.loads(store.manage(*one.split(), "--json")) for one in REPORTS}


def main(archive, first_port):
    with tempfile.TemporaryDirectory(prefix="objstore-golden-") as directory:
        home = Path(directory)
        home.chmod(0o755)
        store = LocalStore(home, SETTINGS)
        store._ports = list(range(int(first_port), int(first_port) + 8))
        store.enable_swift()
        try:
            store.manage("cluster", "init", "--address", ADDRESS, "--zone", "rack-1", "--no-ha")
            store.start()
            earlier.Writer = Writer
            expected = earlier.fill(store, int(first_port) + 8)
            fill_more(store, expected)
            (home / "expected.json").write_text(json.dumps(expected, indent=2))
            with psycopg.connect(store.database_url, autocommit=True) as database:
                wait_for(lambda: database.execute("TABLE event_delivery").rowcount, "the event")
                wait_for(lambda: database.execute(JOURNALED).rowcount, "the journal")
            pg_dump = programs.postgresql(None) / "pg_dump"
            dump = [pg_dump, "--inserts", "--no-owner", "--no-acl", store.database_url]
            lines = subprocess.check_output(dump).splitlines(keepends=True)
            statements = (line for line in lines if not line.startswith(b"\\"))
            (home / "database.sql").write_bytes(b"".join(statements))
        finally:
            store.kill_everything()
        names = ["drives", "tiers", "keys", "credentials.json", "database.sql", "expected.json"]
        with tarfile.open(archive, "w:xz") as tar:
            for name in [*names, "exported.keys", "passphrase.txt"]:
                tar.add(home / name, name)


if __name__ == "__main__":
    main(*sys.argv[1:])
