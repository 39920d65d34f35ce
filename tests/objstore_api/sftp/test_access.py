"""Log-ins, confinement, policies, revocation and limits."""

from contextlib import suppress

import paramiko
import pytest
from axes.models import AccessAttempt

from objects.services.access_logs import delivery
from objstore_api.sftp.allowance import Allowance
from objstore_api.sftp.connection import Connection
from objstore_core.base.config import config
from objstore_core.tenants import credentials
from objstore_features.identity import throttle
from tests.support.in_process.sftp import running_sftp
from tests.support.local_store import wait_for
from tests.support.sftp_clients import close, connected, get, put
from tests.support.ssh_keys import new_key


def register(api, pair=None, **more):
    pair = pair or new_key()
    return api.post("ssh-keys", {"public_key": pair.public, **more}, expect=201).json(), pair


def test_only_the_right_secret_or_key_logs_in(connect, api, other, bucket):
    key, pair = register(api)
    register(other, pair)
    for name, secret in (
        (api.key.access_key, other.key.secret_key),
        (f"token:{api.token.id}:{api.user.id}", ""),
        (key["login"], new_key()),
        ("root", pair),
    ):
        with pytest.raises(paramiko.AuthenticationException):
            connect(name, secret)
    assert connect(key["login"], pair).listdir("/") == [bucket]
    assert connect(f"{api.key.access_key}=svc", api.key.secret_key).listdir("/") == [bucket]
    with pytest.raises(PermissionError):
        connect(f"root@{other.tenant.name}", pair).listdir(bucket)


def test_wrong_secrets_lock_out_the_access_key_but_no_ssh_key(connect, api):
    for _ in range(config().console.login_failures - 1):
        throttle.count(f"SFTP {api.key.access_key}", "elsewhere")
    for secret in ("wrong", api.key.secret_key):
        with pytest.raises(paramiko.SSHException):
            connect(api.key.access_key, secret)
    key, pair = register(api)
    connect(key["login"], pair)
    AccessAttempt.objects.all().delete()
    connect(api.key.access_key, api.key.secret_key)


def test_passwords_can_be_turned_off(site, api):
    with (
        running_sftp(site.store, keys_only=True) as server,
        pytest.raises(paramiko.BadAuthenticationType) as refusal,
        connected(server.port, api.key.access_key, api.key.secret_key),
    ):
        pass
    assert refusal.value.allowed_types == ["publickey"]


def test_there_is_no_shell_command_or_forwarding(sftp, server):
    transport, own = sftp.get_channel().get_transport(), ("127.0.0.1", server.port)
    for attempt in (
        lambda: transport.open_session().invoke_shell(),
        lambda: transport.open_session().exec_command("true"),
        lambda: transport.open_channel("direct-tcpip", own, own),
        lambda: transport.request_port_forward("127.0.0.1", 0),
    ):
        with pytest.raises(paramiko.SSHException):
            attempt()


def test_a_confined_key_stays_in_its_folder(connect, api, s3, bucket):
    for name in ("in", "inner/secret"):
        s3.put_object(Bucket=bucket, Key=name, Body=b"secret")
    key, pair = register(api, root=f"{bucket}/in/")
    sftp = connect(key["login"], pair)
    assert (sftp.normalize("../.."), sftp.listdir("..")) == ("/", [])
    for path in ("/", "../in", "../inner/secret", f"/{bucket}/in"):
        for attempt in (sftp.open, sftp.remove, sftp.rmdir, lambda one: sftp.rename(one, "x")):
            with pytest.raises(OSError, match=r"folder"):
                attempt(path)
    put(sftp, "../../f", b"x")
    sftp.rename("f", "/../g")
    listed = s3.list_objects_v2(Bucket=bucket)["Contents"]
    assert [one["Key"] for one in listed] == ["in", "in/g", "inner/secret"]


def test_a_user_who_may_only_write_can_do_just_that(connect, api, s3, bucket):
    allow = {"Effect": "Allow", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/in/*"}
    key = api.new_user(allow).key
    sftp = connect(key.access_key, key.secret_key)
    sftp.chdir(bucket)
    put(sftp, "in/f", bytes(250_000))
    for attempt in (sftp.open, sftp.stat, sftp.remove, sftp.listdir, lambda _: sftp.open("f", "w")):
        with pytest.raises(PermissionError):
            attempt("in/f")
    with pytest.raises(OSError, match="appended to"):
        put(sftp, "in/f", b"more", "a")
    assert s3.head_object(Bucket=bucket, Key="in/f")["ContentLength"] == 250_000


def test_a_revocation_reaches_open_files_and_then_ends_the_connection(
    connect, api, s3, bucket, monkeypatch
):
    async def unchecked(self):
        pass

    key, pair = register(api, root=bucket)
    sftp = connect(key["login"], pair)
    put(sftp, "old", bytes(90_000))
    reading, writing = sftp.open("old"), sftp.open("new", "w")
    reading.read(10)
    writing.write(bytes(250_000))
    with monkeypatch.context() as patched:
        patched.setattr(Connection, "check", unchecked)
        patched.setattr("objstore_api.sftp.download.CONFIRM_EVERY_S", 0)
        api.delete(f"ssh-keys/{key['id']}", expect=204)
        for attempt in (reading.read, lambda: close(writing), sftp.listdir):
            with pytest.raises(PermissionError):
                attempt()
        reading.close()
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 1
    wait_for(lambda: sftp.get_channel().closed, "the end of the connection")
    with pytest.raises(paramiko.AuthenticationException):
        connect(key["login"], pair)


def test_a_new_secret_ends_the_access_of_the_old_one(connect, api, s3, bucket, monkeypatch):
    key = credentials.issue_key(api.user, "test")
    sftp = connect(key.access_key, key.secret_key)
    writing = sftp.open(f"{bucket}/f", "w")
    writing.write(bytes(250_000))
    with monkeypatch.context() as patched:
        patched.setattr(Connection, "end", lambda *_: None)
        credentials.ensure(api.user, key_id=key.access_key, secret="another-long-secret")
        for attempt in (lambda: close(writing), sftp.listdir):
            with pytest.raises(PermissionError):
                attempt()
    assert "Uploads" not in s3.list_multipart_uploads(Bucket=bucket)
    wait_for(lambda: sftp.get_channel().closed, "the end of the connection")


def test_one_user_cannot_take_all_connections_or_memory(connect, server, api, other, monkeypatch):
    monkeypatch.setattr("objstore_api.sftp.client._MEMORY_ATTEMPTS", 1)
    server.logins, server.memory = Allowance(2), Allowance(2000)
    sftp, bucket = connect(api.key.access_key, api.key.secret_key), api.new_bucket()
    with pytest.raises((paramiko.SSHException, EOFError, OSError)):
        connect(api.key.access_key, api.key.secret_key)
    held = sftp.open(f"{bucket}/held", "w")
    held.write(bytes(1000))
    with pytest.raises(OSError, match="no memory"):
        put(sftp, f"{bucket}/f", b"x")
    put(connect(other.key.access_key, other.key.secret_key), f"{other.new_bucket()}/f", b"x")
    close(held)


def test_a_rate_limit_delays_requests_before_it_fails_them(sftp, api, operator, monkeypatch):
    operator.patch(f"tenants/{api.tenant.name}/limits", {"rate_limit": 2}, expect=200)
    with monkeypatch.context() as patched:
        patched.setattr("objects.services.files.dispatch._RATE_LIMIT_WAIT_S", 0)
        with pytest.raises(OSError, match="request rate"):
            [sftp.stat(".") for _ in range(500)]
    sftp.stat(".")


def test_the_buckets_log_names_the_user(sftp, api, monkeypatch):
    records = []
    monkeypatch.setattr(delivery, "is_logged", lambda bucket: True)
    monkeypatch.setattr(delivery, "add", lambda store, bucket, record: records.append(record))
    put(sftp, "f", b"x")
    get(sftp, "f")
    with suppress(FileNotFoundError):
        sftp.remove("g")
    assert {(one.operation, one.key, one.status) for one in records} >= {
        ("SFTP.PUT.OBJECT", "f", 200),
        ("SFTP.GET.OBJECT", "f", 200),
        ("SFTP.DELETE.OBJECT", "g", 404),
    }
    assert {(one.requester, one.peer) for one in records} == {(api.user.arn, "127.0.0.1")}
