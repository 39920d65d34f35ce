"""SFTP in a bucket's audit trail."""

from io import BytesIO

import paramiko
import pytest

from objstore_core.tenants.models import Audit
from tests.support.audit import enable, waiting
from tests.support.local_store import wait_for


def test_changes_reads_and_denials_are_audited(sftp, connect, api, bucket):
    enable(api, bucket, "--reads", "--denials")
    sftp.putfo(BytesIO(b"1"), "a")
    sftp.getfo("a", BytesIO())
    key = api.new_user({"Effect": "Deny", "Action": "s3:*", "Resource": "*"}).key
    with pytest.raises(PermissionError):
        connect(key.access_key, key.secret_key).remove(f"/{bucket}/a")
    expected = {(kind, "a", "sftp") for kind in ("change", "read", "denial")}
    assert expected <= set(waiting(bucket, "type", "key", "origin"))


def test_the_servers_own_probes_are_no_denials(connect, api, bucket):
    enable(api, bucket, "--reads", "--denials")
    actions = ["s3:PutObject", "s3:DeleteObject"]
    key = api.new_user({"Effect": "Allow", "Action": actions, "Resource": "*"}).key
    sftp = connect(key.access_key, key.secret_key)
    sftp.chdir(bucket)
    sftp.mkdir("in")
    sftp.stat("in/")
    sftp.putfo(BytesIO(b"1"), "in/a", confirm=False)
    sftp.remove("in/a")
    sftp.rmdir("in")
    assert set(waiting(bucket, "type")) == {("setting",), ("change",)}
    for attempt in (lambda: sftp.stat("a"), lambda: sftp.rename("b", "c")):
        with pytest.raises(PermissionError):
            attempt()
    assert waiting(bucket, "key", type="denial") == [("a",), ("b",), ("c",)]


def test_log_ins_are_in_the_audit_log(sftp, connect, api):
    with pytest.raises(paramiko.AuthenticationException):
        connect(api.key.access_key, "wrong")
    entries = Audit.objects.filter(subject=api.key.access_key, detail__protocol="sftp")
    wait_for(lambda: entries.count() == 2, "both entries")
    assert {one.action for one in entries} == {"login.accepted", "login.refused"}
