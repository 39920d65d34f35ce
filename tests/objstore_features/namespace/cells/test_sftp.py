"""One cell's SFTP server serves the buckets of the other, with the keys of the directory."""

import json
import os
from concurrent.futures import ThreadPoolExecutor, wait

import paramiko
import pytest

from objstore_core.base.errors import InvalidRequest
from objstore_features.namespace.directory import cells
from tests.support.cells import (
    cut,
    fail_over,
    move,
    protected,
    wait_for_standby,
    wait_until_connected,
)
from tests.support.sftp_clients import close, connected, get, put
from tests.support.ssh_keys import new_key

pytestmark = pytest.mark.cluster


def test_a_key_reaches_a_bucket_in_another_cell_until_it_is_revoked(east, west, tmp_path):
    bucket, pair, content = east.bucket(), new_key(), os.urandom(9 << 20)
    (file := tmp_path / "key.pub").write_text(pair.public)
    key = json.loads(west.store.manage("ssh_key", "add", str(file), "--user=root", "--json"))
    with connected(west.store.sftp_port, "root", pair) as sftp:
        assert bucket in sftp.listdir("/")
        sftp.chdir(bucket)
        sftp.mkdir("d")
        put(sftp, "d/empty", b"")
        put(sftp, "d/large", content)
        sftp.utime("d/large", (7, 7))
        sftp.rename("d", "e")
        sftp.remove("e/empty")
        assert [(one.filename, one.st_mtime) for one in sftp.listdir_attr("e")] == [("large", 7)]
        assert get(sftp, "e/large") == content
        with pytest.raises(FileNotFoundError):
            sftp.stat("d")
        host_key = sftp.get_channel().get_transport().get_remote_server_key().get_base64()
    assert east.s3.get_object(Bucket=bucket, Key="e/large")["Body"].read() == content
    assert host_key in west.store.manage("ssh_key", "host", "--json")
    west.store.manage("ssh_key", "revoke", key["id"])
    with (
        pytest.raises(paramiko.AuthenticationException),
        connected(west.store.sftp_port, "root", pair),
    ):
        pass


@pytest.fixture
def sftp(east):
    pair = new_key()
    key = east.rest("POST", "ssh-keys", json={"public_key": pair.public}).json()
    with connected(east.store.sftp_port, key["login"], pair) as client:
        yield client
    east.rest("DELETE", f"ssh-keys/{key['id']}")


@pytest.mark.extended
def test_a_store_of_an_earlier_release_cannot_join_once_there_is_a_key(east, sftp):
    token = east.store.manage("namespace", "token").strip()
    with pytest.raises(InvalidRequest, match="has SSH keys"):
        cells._present(token, {"name": "old", "region": "old", "addresses": ["127.0.0.1:1"]})


@pytest.mark.extended
def test_no_request_fails_while_the_bucket_moves(east, west, sftp):
    bucket, content, names = east.bucket(), os.urandom(9 << 20), []
    sftp.chdir(bucket)
    large = sftp.open("large", "w")
    large.write(content)
    with ThreadPoolExecutor() as threads:
        moving = threads.submit(move, bucket, east, west)
        while not wait([moving], timeout=0.2).done:
            names.append(f"{len(names):04}")
            put(sftp, "partial", b"x")
            sftp.rename("partial", names[-1])
        moving.result()
    close(large)
    assert sftp.listdir() == [*names, "large"]
    assert west.s3.get_object(Bucket=bucket, Key="large")["Body"].read() == content


@pytest.mark.extended
def test_an_open_file_follows_a_failover(east, west, sftp):
    sftp.chdir(bucket := protected(west, east))
    put(sftp, "before", b"1")
    file = sftp.open("during", "w")
    file.write(b"2")
    wait_for_standby(bucket, west, east)
    with cut(east, west):
        fail_over(west, east, bucket)
        close(file)
        assert (get(sftp, "before"), get(sftp, "during")) == (b"1", b"2")
    wait_until_connected(east, west)
