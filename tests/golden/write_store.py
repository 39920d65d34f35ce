"""Writes the golden store of a release, for `tests/cluster/test_upgrade.py`.

Run it in a checkout of that release:

    PYTHONPATH=. python /path/to/write_store.py store-RELEASE.tar.xz FIRST_PORT

The archive holds the drives, a database dump, throwaway keys, and what clients were told.
"""

import hashlib
import json
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import psycopg

from objstore_site.local import programs
from tests.s3.accounts import patient_client
from tests.support.local_store import SMALL, LocalStore, wait_for

JOURNALED = """
SELECT FROM journal_state s WHERE snapshot IS NOT NULL
   AND NOT EXISTS (SELECT FROM change c WHERE (c.xid, c.id) > (s.xid, s.id))
"""
CONSOLE_USER = """
from django.contrib.auth.models import Group, Permission, User
user = User.objects.create_user("auditor", password="golden-password", is_staff=True)
group = Group.objects.create(name="auditors")
group.permissions.add(Permission.objects.get(codename="view_audit"))
user.groups.add(group)
user.user_permissions.add(Permission.objects.get(codename="view_bucket"))
"""


def fill(store):
    client, objects = patient_client(store), []

    def put(bucket, key, lines, **options):
        body = "".join(f"{key} {len(objects)} {n % 251}\n" for n in range(lines)).encode()
        answer = client.put_object(Bucket=bucket, Key=key, Body=body, **options)
        address = {"Bucket": bucket, "Key": key}
        if "VersionId" in answer:
            address["VersionId"] = answer["VersionId"]
        digest = hashlib.sha256(body).hexdigest()
        objects.append({"address": address, "etag": answer["ETag"], "sha256": digest})

    client.create_bucket(Bucket="plain")
    client.create_bucket(Bucket="public", ACL="public-read")
    client.create_bucket(Bucket="versioned")
    client.put_bucket_versioning(Bucket="versioned", VersioningConfiguration={"Status": "Enabled"})
    client.put_bucket_tagging(Bucket="plain", Tagging={"TagSet": [{"Key": "team", "Value": "a"}]})
    put("plain", "large", 60_000)
    put("plain", "packed", 8000)
    put("plain", "empty", 0)
    put("plain", "déjà vu", 5, Metadata={"a": "b"}, Tagging="c=d", ContentType="text/plain")
    put("plain", "public", 5, ACL="public-read")
    put("plain", "glacier", 5, StorageClass="GLACIER")
    put("plain", "infrequent", 5, StorageClass="STANDARD_IA")
    put("public", "private", 5)
    put("public", "public", 5, ACL="public-read")
    reader = store.manage_json("user", "create", "reader", "--tenant", "default", "--allow", "read")
    disabled = store.manage_json("key", "create", "--tenant", "default")
    store.manage("key", "disable", disabled["access_key"])
    store.manage("shell", "-c", CONSOLE_USER)
    for _ in range(3):
        put("versioned", "key", 5)
    client.delete_object(Bucket="versioned", Key="key")
    client.delete_object(**objects.pop()["address"])
    upload = {"Bucket": "plain", "Key": "multipart"}
    upload["UploadId"] = client.create_multipart_upload(**upload)["UploadId"]
    client.upload_part(**upload, PartNumber=1, Body=b"first" * 20_000)
    return {"objects": objects, "upload": upload, "reader": reader, "disabled": disabled}


def main(archive, first_port):
    with tempfile.TemporaryDirectory(prefix="objstore-golden-") as directory:
        home = Path(directory)
        home.chmod(0o755)
        settings = {"OBJSTORE_NODES_IO_URING": "false", "OBJSTORE_PACKING_OPEN_MAX_S": "900"}
        store = LocalStore(home, SMALL | settings)
        store._ports = list(range(int(first_port), int(first_port) + 8))
        try:
            store.start()
            (home / "expected.json").write_text(json.dumps(fill(store), indent=2))
            with psycopg.connect(store.database_url, autocommit=True) as database:
                unsettled = "SELECT FROM segment WHERE state IN ('open', 'sealed')"
                wait_for(lambda: not database.execute(unsettled).rowcount, "encoding")
                patient_client(store).put_object(
                    Bucket="plain", Key="last", Body=b"in an open pack"
                )
                wait_for(lambda: database.execute(JOURNALED).rowcount, "the journal")
            pg_dump = programs.postgresql(None) / "pg_dump"
            dump = [pg_dump, "--inserts", "--no-owner", "--no-acl", store.database_url]
            lines = subprocess.check_output(dump).splitlines(keepends=True)
            statements = (line for line in lines if not line.startswith(b"\\"))
            (home / "database.sql").write_bytes(b"".join(statements))
        finally:
            store.kill_everything()
        with tarfile.open(archive, "w:xz") as tar:
            for name in ("drives", "keys", "credentials.json", "database.sql", "expected.json"):
                tar.add(home / name, name)


if __name__ == "__main__":
    main(*sys.argv[1:])
