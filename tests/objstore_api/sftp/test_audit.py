"""SFTP in a bucket's audit trail."""

from io import BytesIO

import pytest

from tests.support.audit import enable, waiting


def test_changes_reads_and_denials_are_audited(sftp, connect, api, bucket):
    enable(api, bucket, "--reads", "--denials")
    sftp.putfo(BytesIO(b"1"), "a")
    sftp.getfo("a", BytesIO())
    key = api.new_user({"Effect": "Deny", "Action": "s3:*", "Resource": "*"}).key
    with pytest.raises(PermissionError):
        connect(key.access_key, key.secret_key).remove(f"/{bucket}/a")
    expected = {(kind, "a", "sftp") for kind in ("change", "read", "denial")}
    assert expected <= set(waiting(bucket, "type", "key", "origin"))
