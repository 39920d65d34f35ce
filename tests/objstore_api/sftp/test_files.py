"""Files and folders through paramiko, checked through S3."""

import io
import os
import random
import stat
from collections import Counter

import pytest
from paramiko.sftp import CMD_READ, int64

from buckets import directory
from objects.services.files import dispatch, entries
from objects.services.versions import read, rename
from objstore_core.base.errors import CellUnavailable, UnknownOutcome
from objstore_features.replication.models import Link
from tests.support.in_process import replicating
from tests.support.in_process.tiered import Tiered, finish
from tests.support.local_store import wait_for
from tests.support.sftp_clients import close, get, put


def keys(s3, bucket):
    return [one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]


def uploads(s3, bucket):
    return s3.list_multipart_uploads(Bucket=bucket).get("Uploads", [])


@pytest.mark.parametrize("size", [0, 100_000, 300_000, 450_001])
def test_a_file_appears_with_its_time_when_it_is_closed(sftp, s3, bucket, size):
    content, file = os.urandom(size), sftp.open("a/ü b.csv", "w")
    file.write(content)
    file.utime((5, 1_000_000_000))
    assert keys(s3, bucket) == []
    close(file)
    stored = s3.get_object(Bucket=bucket, Key="a/ü b.csv")
    assert (stored["Body"].read(), stored["ContentType"]) == (content, "text/csv")
    assert get(sftp, "a/ü b.csv") == content
    for shown in (sftp.stat("a/ü b.csv"), *sftp.listdir_attr("a")):
        assert (shown.st_size, shown.st_mtime) == (size, 1_000_000_000)


def test_a_broken_connection_leaves_no_object(sftp, s3, bucket, server):
    put(sftp, "small", b"old")
    small, large = sftp.open("small", "w"), sftp.open("large", "w")
    small.write(b"new")
    large.write(bytes(350_000))
    assert uploads(s3, bucket)
    sftp.get_channel().get_transport().sock.shutdown(2)
    wait_for(lambda: not server.sessions, "the session's end")
    assert (keys(s3, bucket), [one["Key"] for one in uploads(s3, bucket)]) == (["small"], ["large"])
    assert s3.get_object(Bucket=bucket, Key="small")["Body"].read() == b"old"


def test_writes_and_reads_may_come_in_any_order(sftp, monkeypatch):
    monkeypatch.setattr("objstore_api.sftp.download._NEAR_BYTES", 40_000)
    content, file = os.urandom(600_000), sftp.open("f", "w")
    offsets = random.Random(1).sample(range(0, len(content), 30_000), 20)
    for offset in offsets:
        file.seek(offset)
        file.write(content[offset : offset + 30_000])
    close(file)
    with sftp.open("f") as file:
        for offset in offsets:
            file.seek(offset)
            assert file.read(31_000) == content[offset : offset + 31_000]


def test_a_file_with_a_failed_write_is_not_stored(sftp, s3, bucket):
    for offset, reason in ((2, "in place"), (1 << 40, "holes"), (15 << 30, "too large")):
        file = sftp.open("f", "w")
        file.write(bytes(250_000))
        file.seek(offset)
        with pytest.raises(OSError, match=reason):
            file.write(b"x")
        with pytest.raises(OSError, match=reason):
            close(file)
    assert (keys(s3, bucket), uploads(s3, bucket)) == ([], [])


def test_what_an_object_cannot_do_is_refused(sftp):
    put(sftp, "d/f", b"content")
    for attempt, reason in (
        (lambda: sftp.open("d/f", "a"), "in place"),
        (lambda: sftp.open("d/f", "r+"), "in place"),
        (lambda: sftp.open("d/f", "wx"), "exists"),
        (lambda: sftp.open("d", "w"), "is a folder"),
        (lambda: sftp.open("/f", "w"), "inside a bucket"),
        (lambda: sftp.open("d/f/", "w"), "end in a slash"),
        (lambda: sftp.remove("d/f/"), "end in a slash"),
        (lambda: sftp.posix_rename("d/f", "missing/"), "end in a slash"),
        (lambda: sftp.truncate("d/f", 2), "truncated"),
        (lambda: sftp.chmod("d/f", 0o600), "no owner or mode"),
        (lambda: sftp.symlink("d/f", "link"), "not supported"),
        (lambda: sftp.remove("d"), "is a folder"),
        (lambda: sftp.rmdir("d"), "not empty"),
        (lambda: sftp.rmdir("d/f"), "is a file"),
        (lambda: sftp.listdir("d/f"), "is a file"),
        (lambda: sftp.mkdir("d/f"), "exists"),
        (lambda: sftp.stat(b"\xff"), "UTF-8"),
    ):
        with pytest.raises(OSError, match=reason):
            attempt()
    assert get(sftp, "d/f") == b"content"


def test_a_missing_name_is_missing(sftp):
    put(sftp, "names", b"")
    for path in ("name", "/no-such-bucket", "/No Bucket/x"):
        for attempt in (sftp.stat, sftp.listdir, sftp.open, sftp.remove, sftp.rmdir):
            with pytest.raises(FileNotFoundError):
                attempt(path)


def test_an_exclusive_file_loses_to_one_that_appeared_meanwhile(sftp, second):
    file = sftp.open("f", "wx")
    put(second, "f", b"first")
    with pytest.raises(OSError, match="exists"):
        close(file)
    assert get(sftp, "f") == b"first"


def test_a_reader_gets_no_bytes_of_a_later_file(sftp):
    put(sftp, "f", b"first")
    with sftp.open("f") as file:
        put(sftp, "f", b"other")
        with pytest.raises(OSError, match="replaced"):
            file.read()


def test_folders_and_buckets(sftp, s3, bucket, monkeypatch):
    monkeypatch.setattr(entries, "PAGE_SIZE", 2)
    sftp.mkdir("empty")
    for name in ("a", "b/c/d", "z", "../outside", "/slash"):
        s3.put_object(Bucket=bucket, Key=name, Body=b"x")
    assert sorted(sftp.listdir()) == ["a", "b", "empty", "z"]
    assert stat.S_ISDIR(sftp.stat("empty").st_mode)
    assert sftp.listdir("empty") == []
    for name in ("a", "b", "empty"):
        sftp.utime(name, (7, 7))
        assert sftp.stat(name).st_mtime == 7
    sftp.remove("b/c/d")
    for name in ("b/c", "b", "empty"):
        sftp.rmdir(name)
    assert sftp.listdir() == ["a", "z"]
    sftp.mkdir(f"/{bucket}-2")
    assert sftp.listdir("/") == [bucket, f"{bucket}-2"]
    sftp.rmdir(f"/{bucket}-2")
    assert sftp.listdir("/") == [bucket]


def test_only_a_posix_rename_overwrites(sftp, s3, bucket, api):
    for name in ("a", "b", "d/f"):
        put(sftp, name, name.encode())
    for move, source, target, reason in (
        (sftp.rename, "a", "b", "exists"),
        (sftp.posix_rename, "a", "d", "exists"),
        (sftp.posix_rename, "d", "a", "exists"),
        (sftp.rename, "missing", "c", "No such"),
        (sftp.rename, "a", f"/{api.new_bucket()}/a", "within a bucket"),
    ):
        with pytest.raises(OSError, match=reason):
            move(source, target)
    sftp.rename("a", "c")
    sftp.posix_rename("c", "b")
    assert (keys(s3, bucket), get(sftp, "b")) == (["b", "d/f"], b"a")


def test_a_folder_moves_whole_or_not_at_all(sftp, s3, bucket, monkeypatch):
    sftp.mkdir("d")
    put(sftp, "d/e/f", b"x")
    sftp.rename("d/", "new/")
    monkeypatch.setattr(rename, "MAX_PREFIX_OBJECTS", 1)
    with pytest.raises(OSError, match="atomically"):
        sftp.rename("new", "newer")
    assert keys(s3, bucket) == ["new/", "new/e/f"]


def test_the_buckets_encryption_and_quota_apply(sftp, s3, bucket, api, operator):
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    put(sftp, "f", content := os.urandom(250_000))
    assert s3.head_object(Bucket=bucket, Key="f")["ServerSideEncryption"] == "AES256"
    assert get(sftp, "f") == content
    operator.patch(f"tenants/{api.tenant.name}/limits", {"quota_bytes": 260_000}, expect=200)
    with pytest.raises(OSError, match="quota"):
        put(sftp, "g", bytes(50_000))
    assert keys(s3, bucket) == ["f"]


@pytest.mark.parametrize("size", [1, 150_000])
def test_appending_to_an_empty_file_drops_no_bytes_of_another_writer(sftp, second, size):
    put(sftp, "log", b"")
    late = sftp.open("log", "a")
    for client in (sftp, second):
        with pytest.raises(OSError, match="open for writing"):
            client.open("log", "a")
    put(second, "log", b"1" * size)
    with pytest.raises(OSError, match="replaced"):
        late.write(b"2" * size)
    with pytest.raises(OSError, match="replaced"):
        close(late)
    assert get(sftp, "log") == b"1" * size


def test_requests_wait_while_a_bucket_moves(sftp, monkeypatch):
    run, attempts = dispatch.run, Counter()

    async def refuse_the_first(store, who, service, bucket, key, arguments):
        attempts[service] += 1
        if attempts[service] > 1:
            return await run(store, who, service, bucket, key, arguments)
        if "body" in arguments:
            await arguments["body"].read()
        raise UnknownOutcome() if service == "remove_file" else directory.unavailable(bucket)

    monkeypatch.setattr(dispatch, "run", refuse_the_first)
    for content in (b"small", os.urandom(150_000)):
        put(sftp, "f", content)
        sftp.posix_rename("f", "g")
        assert get(sftp, "g") == content
    with pytest.raises(OSError, match="not known"):
        sftp.remove("g")


def test_a_download_goes_on_after_its_stream_broke(sftp, monkeypatch):
    following = read.Reading.next

    async def break_once(self):
        monkeypatch.setattr(read.Reading, "next", following)
        raise CellUnavailable()

    put(sftp, "f", b"content")
    monkeypatch.setattr(read.Reading, "next", break_once)
    assert get(sftp, "f") == b"content"


@pytest.mark.parametrize("size", [1, 150_000])
def test_winscps_upload_keeps_locked_versions(sftp, s3, bucket, size):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    lock = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    put(sftp, "f.csv", b"old")
    old = s3.head_object(Bucket=bucket, Key="f.csv")["VersionId"]
    put(sftp, "f.csv.filepart", content := os.urandom(size))
    sftp.utime("f.csv.filepart", (7, 7))
    sftp.remove("f.csv")
    sftp.rename("f.csv.filepart", "f.csv")
    assert [(one.filename, one.st_mtime) for one in sftp.listdir_attr()] == [("f.csv", 7)]
    sftp.utime("f.csv", (8, 8))
    assert (get(sftp, "f.csv"), sftp.stat("f.csv").st_mtime) == (content, 8)
    assert s3.head_object(Bucket=bucket, Key="f.csv")["ContentType"] == "text/csv"
    assert s3.get_object(Bucket=bucket, Key="f.csv", VersionId=old)["Body"].read() == b"old"
    for one in s3.list_object_versions(Bucket=bucket)["Versions"]:
        version = s3.head_object(Bucket=bucket, Key=one["Key"], VersionId=one["VersionId"])
        assert version["ObjectLockMode"] == "GOVERNANCE"


def test_paramiko_does_not_take_an_older_file_for_its_failed_upload(
    sftp, s3, bucket, api, operator
):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    put(sftp, "f", b"old")
    operator.patch(f"tenants/{api.tenant.name}/limits", {"quota_bytes": 4}, expect=200)
    with pytest.raises(OSError, match="quota"):
        sftp.putfo(io.BytesIO(b"new"), "f")
    assert sftp.stat("f").st_size == 3


def test_a_client_that_stops_reading_is_sent_no_more(sftp, s3, bucket, server):
    s3.put_object(Bucket=bucket, Key="f", Body=bytes(1 << 20))
    file = sftp.open("f")
    for _ in range(200):
        sftp._async_request(type(None), CMD_READ, file.handle, int64(0), 1 << 20)
    (session,) = next(iter(server.open))._sessions
    wait_for(lambda: not session._has_room.is_set() and len(session._input) > 5000, "the pause")
    assert session._channel.get_write_buffer_size() < 3 << 20
    sftp.get_channel().get_transport().close()


def test_an_archived_file_is_read_after_its_restore(sftp, api, tmp_path):
    tiered = Tiered(api, tmp_path)
    tiered.archive("a", b"cold")
    sftp.chdir(f"/{tiered.bucket}")
    sftp.rename("a", "b")
    with pytest.raises(OSError, match="archived"):
        sftp.open("b")
    tiered.restore("b")
    finish("restore")
    assert get(sftp, "b") == b"cold"
    tiered.forget()


def test_a_replica_gets_the_file_with_its_time(sftp, api):
    source, target = api.new_bucket("Enabled"), api.new_bucket("Enabled")
    replicating.link(api, source, (target, {}))
    file = sftp.open(f"/{source}/f", "w")
    file.write(content := os.urandom(150_000))
    file.utime((7, 7))
    close(file)
    for _ in range(2):
        replicating.run(source)
    Link.objects.all().delete()
    assert (get(sftp, f"/{target}/f"), sftp.stat(f"/{target}/f").st_mtime) == (content, 7)
