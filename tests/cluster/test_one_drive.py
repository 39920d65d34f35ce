"""Real stores in one directory: short of space, converted to one drive, and grown again."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from botocore.exceptions import ClientError, ResponseStreamingError

from tests.support.accounts import client_for
from tests.support.directories import matching, store_directory
from tests.support.local_store import SMALL, LocalStore, wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.extended]

KEY = ("owner", "owners-password")
SETTINGS = SMALL | {
    "MINIO_ROOT_USER": KEY[0],
    "MINIO_ROOT_PASSWORD": KEY[1],
    "MINIO_DEFAULT_BUCKETS": "files",
    "OBJSTORE_S3_HOST": "127.0.0.1",
    "OBJSTORE_CONSOLE_HOST": "127.0.0.1",
}


@pytest.fixture
def store():
    with store_directory() as parent:
        store = LocalStore(Path(parent, "data"), SETTINGS)
        yield store
        store.discard()
        if store.home.is_mount():
            subprocess.run(["umount", "--lazy", store.home], check=True)


def start(store, *flags):
    store.run_command = [*store.manage_command, "server", *flags, str(store.home)]
    store.start()
    return client_for(store.access.endpoint, *KEY, retries={"total_max_attempts": 1})


def read(s3, keys):
    return {key: s3.get_object(Bucket="files", Key=key)["Body"].read() for key in keys}


def test_deletes_make_room_for_the_next_write_and_spare_a_read_in_progress(store):
    store.home.mkdir(exist_ok=True)
    if subprocess.run(["mount", "-ttmpfs", "-osize=500m", "x", store.home], check=False).returncode:
        pytest.skip("It needs the right to mount a volume.")
    store.configure("OBJSTORE_JOBS_GRACE_S", "600")
    store.configure("OBJSTORE_NODES_RESERVE_BYTES", "100MiB")
    s3, body = start(store), os.urandom(80 << 20)

    def fill():
        for key in "abcdefg":
            s3.put_object(Bucket="files", Key=key, Body=body)

    with pytest.raises(ClientError, match="StorageFull"):
        fill()
    reading = s3.get_object(Bucket="files", Key="a")["Body"]
    for key in read(s3, "ab"):
        s3.delete_object(Bucket="files", Key=key)
    s3.put_object(Bucket="files", Key="new", Body=body)
    assert reading.read() == body


def test_a_conversion_resumes_and_its_result_survives_the_loss_of_the_database(store):
    store.configure("OBJSTORE_JOBS_GRACE_S", "1")
    s3 = start(store, "--erasure-coding")
    bodies = {str(size): os.urandom(size) for size in (0, 100, 300_000, 9 << 20)}
    for key, body in bodies.items():
        s3.put_object(Bucket="files", Key=key, Body=body)
    upload = {"Bucket": "files", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    assert "files/parts" in store.command("cluster", "consolidate").stderr

    store.kill_everything()
    s3, bodies["parts"] = start(store), b"part"
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    store.manage("cluster", "consolidate")
    assert read(s3, bodies) == bodies
    wait_for(lambda: store.sql("SELECT name FROM node WHERE state = 'up'") == [("node-1",)], "one")

    assert store.interrupt() == 0
    shutil.rmtree(store.home / "postgresql")
    assert read(start(store), bodies) == bodies
    assert list(store.home.glob("drives/*/*")) == [store.home / "drives/node-1/drive-1"]


def test_damage_is_reported_and_a_second_disk_brings_a_second_copy(store):
    s3 = start(store)
    s3.put_object(Bucket="files", Key="damaged", Body=os.urandom(9 << 20))
    with matching(store.home, "drives/*/*/shards/*/*/*")[0].open("r+b") as shard:
        shard.seek(10_000)
        shard.write(bytes(100))
    store.manage("drive", "scrub", "1", "--wait")
    assert "data-lost" in store.command("status", "--json").stdout
    with pytest.raises((ClientError, ResponseStreamingError)):
        read(s3, ["damaged"])
    s3.delete_object(Bucket="files", Key="damaged")

    s3.put_object(Bucket="files", Key="a", Body=b"kept")
    (disk := store.home.with_name("disk")).mkdir()
    store.manage("drive", "add", str(disk))
    wait_for(lambda: store.sql("SELECT storage_policy FROM version") == [("rep-2-1-2",)], "copies")
    wait_for(lambda: store.command("status").returncode == 0, "the end of the damage")
    assert read(s3, "a") == {"a": b"kept"}


def spoil_sector_with(store, content):
    for file in store.home.glob("**/shards/*/*/*"):
        if (at := file.read_bytes().find(content)) >= 0:
            with file.open("r+b") as opened:
                opened.write(bytes(4096))  # the header too
                opened.seek(at - at % 4096)
                opened.write(os.urandom(4096))


def test_every_report_names_the_lost_objects_through_a_rebuild_and_a_new_drive(store):
    s3 = start(store)
    bodies = {f"small/{n}": os.urandom(100_000) for n in range(5)} | {"big": os.urandom(9 << 20)}
    for key, body in bodies.items():
        s3.put_object(Bucket="files", Key=key, Body=body)
    s3.copy_object(Bucket="files", Key="copy", CopySource="files/big")
    upload, part = {"Bucket": "files", "Key": "open"}, os.urandom(100_000)
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    s3.upload_part(**upload, PartNumber=1, Body=part)
    for body in (bodies.pop("small/2"), bodies.pop("big"), part):
        spoil_sector_with(store, body[-50_000:][:32])
    lost = ["big", "copy", "small/2"]

    def check():
        named = [one["key"] for one in json.loads(store.manage("durability", "lost", "--json"))]
        assert named == sorted([*lost, "open"])
        for key in lost:
            with pytest.raises(ClientError, match=r"DataLost.*beyond repair"):
                s3.get_object(Bucket="files", Key=key)
        assert [
            one["key"] for one in store.manage_json("durability", "what-if")["examples"]
        ] == lost
        assert read(s3, bodies) == bodies

    store.manage("jobs", "run", "scrub", "--wait")
    check()
    for command in (["status"], ["doctor"], ["cluster", "verify"]):
        done = store.command(*command)
        assert done.returncode
        assert "3 object versions and 1 uploaded part" in done.stdout + done.stderr

    store.stop()
    shutil.rmtree(store.home / "postgresql")
    s3 = start(store)
    check()
    (added := store.home.with_name("added")).mkdir()
    store.manage("drive", "add", str(added))
    store.manage("tier", "reencode", "files", "--storage-policy", "rep-2", "--wait")
    left = store.sql("SELECT key FROM version WHERE storage_policy = 'rep-1' ORDER BY key")
    assert [key for (key,) in left] == lost

    s3.abort_multipart_upload(**upload)
    for key in lost:
        s3.put_object(Bucket="files", Key=key, Body=b"again")
    assert json.loads(store.manage("durability", "lost", "--json")) == []
    wait_for(lambda: store.command("status").returncode == 0, "a clean status")
