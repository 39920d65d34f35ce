"""Whole stores on the volumes that people mount as /data."""

import os
import shutil
from contextlib import ExitStack

import boto3
import pytest

from tests.support.directories import store_directory
from tests.support.local_store import SMALL, LocalStore, wait_for
from tests.support.volumes import KINDS, volume_of

pytestmark = [pytest.mark.extended, pytest.mark.cluster, pytest.mark.timeout(900)]
BUCKET = "files"


@pytest.fixture
def stack():
    with ExitStack() as opened:
        yield opened


def client(store):
    access = store.access
    return boto3.client(
        "s3",
        endpoint_url=access.endpoint,
        aws_access_key_id=access.access_key,
        aws_secret_access_key=access.secret_key,
        region_name="us-east-1",
    )


def put(s3, prefix):
    sizes = (1000, 20_000, 200_000, 300_000, 2 << 20, 9 << 20)
    objects = {f"{prefix}/{size}": os.urandom(size) for size in sizes}
    for key, body in objects.items():
        s3.put_object(Bucket=BUCKET, Key=key, Body=body)
        check(s3, {key: body})
    return objects


def check(s3, objects):
    assert [
        key
        for key, body in objects.items()
        if s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() != body
    ] == []


def exercise(store, root):
    """Writes, compaction, a kill, key rotation, a backup and its restore, and a rebuild."""
    store.skip_migrations()
    store.start()
    s3 = client(store)
    s3.create_bucket(Bucket=BUCKET)
    objects = put(s3, "first")
    for number in range(20):
        objects[f"sparse/{number}"] = body = os.urandom(400_000 if number % 2 else 1000)
        s3.put_object(Bucket=BUCKET, Key=f"sparse/{number}", Body=body)
    small = "SELECT DISTINCT segment_id FROM extent WHERE length = 1000 ORDER BY 1"
    packs = store.sql(small)
    for key in (f"sparse/{number}" for number in range(1, 20, 2)):
        s3.delete_object(Bucket=BUCKET, Key=key)
        del objects[key]

    def is_compacted():
        for family in ("compact", "collect"):
            store.sql("SELECT owe(%s, '')", family)
        return store.sql(small) != packs

    wait_for(is_compacted, "compaction", tail=store.log_tail)
    objects |= put(s3, "before-kill")
    store.kill_everything()
    (root / "tmp").mkdir()
    store.configure("TMPDIR", str(root / "tmp"))
    store.configure("OBJSTORE_NODES_DESCRIPTORS", "false")
    store.start()
    check(s3, objects)
    objects |= put(s3, "over-tcp")
    store.manage("keys", "rotate", "master")
    store.manage("backup", "create")
    store.manage("cluster", "verify")
    assert store.sql("SELECT DISTINCT state FROM drive") == [("active",)]
    store.stop()
    store.manage("backup", "restore", "--yes")
    store.start()
    check(s3, objects)
    store.stop()
    shutil.rmtree(store.home / "postgresql")
    assert store.manage_json("rebuild")["versions_unreadable"] == 0
    store.start()
    check(s3, objects | put(s3, "rebuilt"))


def server(stack, home, *arguments):
    store = LocalStore(
        home, SMALL | {"OBJSTORE_S3_HOST": "127.0.0.1", "OBJSTORE_CONSOLE_HOST": "127.0.0.1"}
    )
    store.run_command = [*store.manage_command, "server", *map(str, arguments)]
    stack.callback(store.discard)
    return store


@pytest.mark.parametrize("kind", [kind for kind in KINDS if kind != "fixed-owner"])
def test_the_home_and_its_drive_share_a_volume(stack, kind):
    root = stack.enter_context(store_directory())
    home = stack.enter_context(volume_of(kind, root))
    (home / "run").mkdir()

    exercise(server(stack, home, home), root)


def test_each_drive_is_on_another_kind_of_volume(stack):
    root = stack.enter_context(store_directory())
    drives = [stack.enter_context(volume_of(kind, root)) for kind in KINDS]
    (root / "home/run").mkdir(parents=True)

    exercise(server(stack, root / "home", "--home", root / "home", *drives), root)
