"""One cell's SFTP server serves the buckets of the other, with the keys of the directory."""

import json
import os

import paramiko
import pytest

from tests.support.sftp_clients import connected, get, put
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
