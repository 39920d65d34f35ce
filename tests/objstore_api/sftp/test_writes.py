"""Holes, edits, resumed uploads, and refusals that come before the close."""

import os
import random

import pytest

from objstore_api.sftp.wire import Mode
from objstore_features.audit.models import Trail
from tests.support.audit import enable
from tests.support.sftp_clients import close, get, interrupt, open_with, put


@pytest.mark.parametrize("seed", range(4))
def test_accepted_writes_give_what_a_file_system_would_have(sftp, tmp_path, monkeypatch, seed):
    monkeypatch.setattr("objstore_api.sftp.upload.MAX_EARLY_BYTES", 120_000)
    chance, local, stored = random.Random(seed), tmp_path / "f", 0
    for _ in range(8):
        local.write_bytes(old := chance.randbytes(chance.choice([0, 10, 250_000])))
        put(sftp, "f", old)
        file = open_with(sftp, "f", Mode.WRITE)
        try:
            with local.open("r+b") as model:
                for _ in range(chance.randint(1, 3)):
                    offset, data = chance.randrange(400_000), chance.randbytes(20_000)
                    truncates = chance.random() < 0.3
                    for one in (file, model):
                        one.seek(offset)
                        one.truncate(offset) if truncates else one.write(data)
        except OSError:
            file.close()
            assert get(sftp, "f") == old
        else:
            close(file)
            stored += 1
            assert get(sftp, "f") == local.read_bytes()
    assert stored


def test_overlapping_writes_fail_at_the_write(sftp):
    with sftp.open("f", "w") as file:
        file.seek(10)
        file.write(b"later")
        file.seek(0)
        with pytest.raises(OSError, match="in place"):
            file.write(bytes(11))


@pytest.mark.parametrize("quota", [1000, 250_000])
def test_a_quota_fails_the_first_byte_over_it(sftp, api, operator, quota):
    operator.patch(f"tenants/{api.tenant.name}/limits", {"quota_bytes": quota}, expect=200)
    with sftp.open("sparse", "w") as sparse, pytest.raises(OSError, match="quota"):
        sparse.truncate(quota + 1)
    fitting = sftp.open("fitting", "w")
    fitting.write(bytes(quota))
    with sftp.open("extra", "w") as extra, pytest.raises(OSError, match="quota"):
        extra.write(b"x")
    close(fitting)
    assert sftp.listdir() == ["fitting"]


def test_a_quota_of_objects_fails_the_open(sftp, api, operator):
    operator.patch(f"tenants/{api.tenant.name}/limits", {"quota_objects": 1}, expect=200)
    for content in (b"old", b"new"):
        put(sftp, "f", content)
    with pytest.raises(OSError, match="quota"):
        sftp.open("g", "w")


def test_full_drives_and_a_full_audit_backlog_fail_the_open(sftp, site, api, bucket, monkeypatch):
    monkeypatch.setattr("objstore_api.sftp.client._RETRY_S", 0)
    with monkeypatch.context() as patched:
        patched.setattr(site.store.segments, "is_full", lambda *_: True)
        with pytest.raises(OSError, match=r"full|space"):
            sftp.open("f", "w")
    enable(api, bucket)
    Trail.objects.filter(name=bucket).update(backlog=1_000_000)
    with pytest.raises(OSError, match="audit"):
        sftp.open("f", "w")


def test_winscp_resumes_a_file_that_only_its_user_sees(
    server, sftp, second, connect, api, s3, bucket
):
    content, name = os.urandom(450_000), "f.filepart"
    interrupt(server, second, name, content[:250_000])
    key = api.new_user({"Effect": "Allow", "Action": "s3:*", "Resource": "*"}).key
    with pytest.raises(FileNotFoundError):
        connect(key.access_key, key.secret_key).stat(f"/{bucket}/{name}")
    open_with(sftp, name, Mode.WRITE).close()
    with open_with(sftp, name, Mode.WRITE | Mode.CREATE) as misplaced:
        misplaced.seek(250_000)
        with pytest.raises(OSError, match="200000 bytes so far"):
            misplaced.write(b"x")
    assert (sftp.listdir(), sftp.stat(name).st_size) == ([], 200_000)

    for stop in (300_000, None):  # a cancelled transfer closes its file
        file = open_with(sftp, name, Mode.WRITE | Mode.CREATE)
        file.seek(start := file.stat().st_size)
        file.write(content[start:stop])
        close(file)
    sftp.rename(name, "f")
    stored = s3.get_object(Bucket=bucket, Key="f")
    assert (stored["Body"].read(), stored["Metadata"]) == (content, {})


@pytest.mark.parametrize("flags", [None, Mode.CREATE, Mode.CREATE | Mode.TRUNCATE])
def test_removing_or_restarting_drops_an_unfinished_file(server, sftp, second, s3, bucket, flags):
    interrupt(server, second, "f", bytes(250_000))
    if flags is None:
        sftp.remove("f")
    else:
        with open_with(sftp, "f", Mode.WRITE | flags) as file:
            file.write(b"new")
        assert get(sftp, "f") == b"new"
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)


def test_an_older_file_is_not_taken_for_the_start_of_a_broken_upload(server, sftp, second):
    put(sftp, "f", b"old")
    interrupt(server, second, "f", bytes(250_000))
    with open_with(sftp, "f", Mode.WRITE | Mode.CREATE) as file:
        file.seek(3)
        with pytest.raises(OSError, match="whole file"):
            file.write(bytes(10))
    assert get(sftp, "f") == b"old"


@pytest.mark.parametrize("overwrite", [Mode.CREATE, Mode.CREATE | Mode.TRUNCATE])
def test_a_cancelled_upload_is_resumed_unless_an_overwrite_failed(sftp, s3, bucket, overwrite):
    block, reput = os.urandom(32 << 10), Mode.WRITE | Mode.CREATE | Mode.APPEND
    for _ in range(2):
        put(sftp, "f", block)
    with open_with(sftp, "f", reput) as file:
        file.seek(len(block))
        file.write(block)
    assert get(sftp, "f") == block * 2
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)

    with open_with(sftp, "f", Mode.WRITE | overwrite) as file:
        file.write(b"new")
        file.seek(0)
        with pytest.raises(OSError, match="in place"):
            file.write(b"new")
    with pytest.raises(OSError, match="whole file"):
        open_with(sftp, "f", reput)


@pytest.mark.parametrize("protection", [{"Tagging": "a=b"}, {"ServerSideEncryption": "AES256"}])
def test_an_edit_does_not_strip_tags_or_encryption(sftp, s3, bucket, protection):
    s3.put_object(Bucket=bucket, Key="f", Body=b"secret", **protection)
    with pytest.raises(OSError, match="whole file"):
        open_with(sftp, "f", Mode.WRITE | Mode.APPEND)


def test_a_rename_does_not_lose_the_writes_of_an_open_file(sftp):
    for name in ("d/log", "other"):
        put(sftp, name, b"1")
    with open_with(sftp, "d/log", Mode.WRITE | Mode.APPEND) as file:
        file.write(b"2")
        for names in (("d/log", "d/log.1"), ("d", "e"), ("other", "d/log")):
            with pytest.raises(OSError, match="Close"):
                sftp.posix_rename(*names)
    assert get(sftp, "d/log") == b"12"
