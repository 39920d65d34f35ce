"""Writes the golden store of release 64b3c7ce, for `tests/cluster/test_upgrade_64b3c7ce.py`.

Run it in a checkout of that release, with `slapd` installed and ports outside 12000 to 30000:

    PYTHONPATH=. python /path/to/write_store_64b3c7ce.py store-64b3c7ce.tar.xz FIRST_PORT

The store has all that the store of b1a71524 has, and what this release added, except for what needs
a second cell.
"""

import json
import subprocess
import sys
import tarfile
import tempfile
from base64 import b32decode
from importlib import import_module
from pathlib import Path

import psycopg
import pyarrow as pa
from django_otp.oath import totp
from minio.credentials import LdapIdentityProvider
from pyiceberg.catalog import load_catalog

from objstore_site.local import programs
from objstore_site.server import record
from tests.support import accounts
from tests.support.golden import JOURNALED
from tests.support.issuer import running_issuer
from tests.support.local_store import LocalStore, wait_for
from tests.support.slapd import GROUPS, PASSWORD, PEOPLE, SERVICE, SERVICE_PASSWORD, running_slapd
from tests.support.ssh_keys import new_key

# The earlier scripts import this module by the name that it had in their releases.
sys.modules["tests.s3.accounts"] = accounts
previous = import_module("tests.golden.write_store_b1a71524")

REPORTS = ["identity mappings corp", "identity mappings sso", "ssh_key list", "ssh_key host"]
DECLARED = """
buckets:
  declared: {versioning: true, tags: {edition: %s}}
users:
  shop: {attached_policies: [AmazonS3ReadOnlyAccess]}
keys:
  shop-key: {user: shop, secret_key: {file: shop.txt}}
"""
ENROL = """
from base64 import b32decode
from django.contrib.auth.models import User
from django_otp.oath import totp
from objstore_core.tenants import second_factor
login = User.objects.get(username="admin")
sealed = second_factor.new_key(login)
key = second_factor.setup_key(login, sealed)
second_factor.enable(login, sealed, f"{totp(b32decode(key)):06d}", "command")
print(key)
"""
ARCHIVED = [
    "drives", "tiers", "keys", "credentials.json", "database.sql", "expected.json", "exported.keys",
    "passphrase.txt", record.FILE, "first", "second", "courier-key",
]  # fmt: skip


def declarations(store):
    """Two versions of one file, of which the store remembers the order."""
    for edition in ("first", "second"):
        (folder := store.home / edition).mkdir()
        (folder / "shop.txt").write_text("a-throwaway-secret")
        (folder / "store.yaml").write_text(DECLARED % edition)
        store.manage("apply", str(folder / "store.yaml"))


def audit_trail(store, s3):
    s3.create_bucket(Bucket="payroll")
    store.manage(
        "bucket", "create", "evidence", "--object-lock", "--default-retention=governance:30d"
    )
    store.manage("audit", "enable", "payroll", "evidence", "--reads", "--denials")
    s3.put_object(Bucket="payroll", Key="draft.csv", Body=b"4200")
    s3.rename_object(Bucket="payroll", Key="june.csv", RenameSource="payroll/draft.csv")
    wait_for(lambda: s3.list_objects_v2(Bucket="evidence")["KeyCount"], "the audit trail")


def iceberg(store, s3):
    s3.create_bucket(Bucket="lake")
    store.manage("bucket", "set", "lake", "--iceberg", "on")
    access, rows = store.access, pa.table({"id": [1, 2]})
    credential = f"{access.access_key}:{access.secret_key}"
    catalog = load_catalog(
        uri=f"{access.endpoint}/_iceberg", warehouse="lake", credential=credential
    )
    catalog.create_namespace("sales")
    catalog.create_table("sales.orders", rows.schema).append(rows)


def identity_sources(store):
    (secret := store.home / "secret.txt").write_text(SERVICE_PASSWORD)
    with running_slapd(store.home) as slapd, running_issuer() as issuer:
        store.manage(
            *("identity", "add", "corp", "--kind", "ldap", "--servers", slapd.url),
            *("--bind-dn", SERVICE, "--secret-file", str(secret)),
            *("--user-bases", PEOPLE, "--group-bases", GROUPS),
        )
        store.manage("identity", "map", "corp", "--group", slapd.data, "--policy", "readonly")
        LdapIdentityProvider(store.access.endpoint, "analyst", PASSWORD).retrieve()
        store.manage(
            *("identity", "add", "sso", "--kind", "oidc", "--issuer", issuer.url),
            *("--client-id", "app", "--secret-file", str(secret)),
        )
        store.manage("identity", "map", "sso", "--group", "data", "--policy", "readwrite")


def ssh_key(store):
    pair, public = new_key(), store.home / "courier-key.pub"
    pair.save(store.home / "courier-key")
    public.write_text(pair.public)
    store.manage("user", "create", "courier", "--tenant", "default", "--allow", "read")
    store.manage("ssh_key", "add", str(public), "--user", "courier", "--root", "payroll")


def brokers(store):
    topics = {"kafka": "--topic", "amqp": "--exchange", "nats": "--subject", "mqtt": "--topic"}
    for kind, flag in topics.items():
        url = f"{kind}://{previous.ADDRESS}:9"
        store.manage("events", "add", kind, "--kind", kind, "--url", url, flag, "uploads")


def mfa_delete(store, s3):
    key = store.manage("shell", "-c", ENROL).split()[-1]
    s3.create_bucket(Bucket="ledgers")
    s3.put_bucket_versioning(
        Bucket="ledgers",
        MFA=f"admin {totp(b32decode(key), drift=1):06d}",
        VersioningConfiguration={"Status": "Enabled", "MFADelete": "Enabled"},
    )
    return key


def fill(store, hook_port):
    s3 = accounts.patient_client(store)
    mfa_key = mfa_delete(store, s3)
    brokers(store)
    declarations(store)
    audit_trail(store, s3)
    iceberg(store, s3)
    identity_sources(store)
    ssh_key(store)
    reports = {one: json.loads(store.manage(*one.split(), "--json")) for one in REPORTS}
    previous.earlier.Writer = previous.Writer
    expected = previous.earlier.fill(store, hook_port)
    previous.fill_more(store, expected)
    expected["reports"] |= reports
    return expected | {"mfa_key": mfa_key}


def dump_database(store):
    with psycopg.connect(store.database_url, autocommit=True) as database:
        wait_for(lambda: database.execute("TABLE event_delivery").rowcount, "the event")
        wait_for(lambda: database.execute(JOURNALED).rowcount, "the journal")
    pg_dump = programs.postgresql(None) / "pg_dump"
    dump = [pg_dump, "--inserts", "--no-owner", "--no-acl", store.database_url]
    lines = subprocess.check_output(dump).splitlines(keepends=True)
    statements = (line for line in lines if not line.startswith(b"\\"))
    (store.home / "database.sql").write_bytes(b"".join(statements))


def main(archive, first_port):
    with tempfile.TemporaryDirectory(prefix="objstore-golden-") as directory:
        home = Path(directory)
        home.chmod(0o755)
        record.create(home, [])
        # A base backup on the drives would make the archive much larger.
        store = LocalStore(home, previous.SETTINGS | {"OBJSTORE_BACKUP_ENABLED": "false"})
        store._ports = list(range(int(first_port), int(first_port) + 8))
        store.enable_swift()
        try:
            store.manage(
                "cluster", "init", "--address", previous.ADDRESS, "--zone=rack-1", "--no-ha"
            )
            store.start()
            expected = fill(store, int(first_port) + 8)
            (home / "expected.json").write_text(json.dumps(expected, indent=2))
            dump_database(store)
        finally:
            store.kill_everything()
        with tarfile.open(archive, "w:xz") as tar:
            for name in ARCHIVED:
                tar.add(home / name, name)


if __name__ == "__main__":
    main(*sys.argv[1:])
