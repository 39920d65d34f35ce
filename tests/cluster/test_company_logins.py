"""A real `objstore server` with MinIO's LDAP variables, mc and minio-py."""

import shutil
import sys
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from minio import Minio, S3Error
from minio.credentials import LdapIdentityProvider

from tests.support.directories import store_directory
from tests.support.local_store import SMALL, LocalStore, wait_for
from tests.support.mc import Mc
from tests.support.slapd import GROUPS, PASSWORD, SERVICE_PASSWORD, running_slapd

pytestmark = pytest.mark.cluster

ROOT, SECRET = ("owner", "owners-password"), "a-chosen-secret"
VARIABLES = {
    "MINIO_ROOT_USER": ROOT[0],
    "MINIO_ROOT_PASSWORD": ROOT[1],
    "OBJSTORE_S3_HOST": "127.0.0.1",
    "OBJSTORE_CONSOLE_HOST": "127.0.0.1",
    "OBJSTORE_LOGS_LEVEL": "debug",
}


@pytest.fixture
def slapd(tmp_path):
    with running_slapd(tmp_path) as running:
        yield running


@pytest.fixture
def store(slapd):
    with store_directory() as parent:
        store = LocalStore(Path(parent, "data"), SMALL | VARIABLES | slapd.minio_variables)
        store.run_command = [sys.executable, "manage.py", "server", str(store.home)]
        try:
            store.start()
            yield store
        finally:
            store.discard()


@pytest.mark.extended
def test_minios_script_works_and_access_follows_the_directory(store, slapd, tmp_path):
    mc, endpoint = Mc(tmp_path), store.access.endpoint
    policy, keys = ("idp", "ldap", "policy"), ("idp", "ldap", "accesskey")
    mc.alias("ours", endpoint, *ROOT)
    mc.alias("app", endpoint, "app-key", SECRET)
    mc.run("mb", "ours/reports")
    mc.run(*policy, "attach", "ours", "readwrite", "--group", slapd.data.upper())
    mc.run(*policy, "attach", "ours", "readonly", "--user", slapd.guest)
    assert mc.attempt(
        *policy, "attach", "ours", "readonly", "--group", f"cn=no,{GROUPS}"
    ).returncode
    assert slapd.guest in mc.run(*policy, "entities", "ours")
    assert "readwrite" in mc.run(*policy, "entities", "ours", "--user", "analyst")
    mc.run(*policy, "detach", "ours", "readonly", "--user", slapd.guest)
    assert "mapped to a tenant" in mc.attempt(*keys, "create", "ours", "guest").stderr

    mc.run(*keys, "create", "ours", "analyst", "--access-key", "app-key", "--secret-key", SECRET)
    mc.run("pipe", "app/reports/q1", stdin="figures")
    assert mc.attempt(*policy, "attach", "app", "consoleAdmin", "--user", slapd.analyst).returncode
    login = LdapIdentityProvider(endpoint, "analyst", PASSWORD)
    client = Minio(urlsplit(endpoint).netloc, credentials=login, secure=False)
    assert client.get_object("reports", "q1").data == b"figures"
    session = login.retrieve()
    with_session = f"//{session.access_key}:{session.secret_key}:{session.session_token}@"
    mc.environment["MC_HOST_me"] = endpoint.replace("//", with_session)
    mc.run(*keys, "create", "me", "--access-key", "own-key", "--secret-key", SECRET)
    for listed in (["me"], ["ours"], ["ours", slapd.analyst]):
        assert "own-key" in mc.run(*keys, "ls", *listed)
    mc.run(*keys, "rm", "me", "own-key")
    assert "own-key" not in mc.run(*keys, "ls", "ours")

    store.manage("jobs", "set", "identity_sync", "--interval-s", "1")
    slapd.set_members(slapd.data)
    wait_for(lambda: mc.attempt("cat", "app/reports/q1").returncode, "the synchronization")
    with pytest.raises(S3Error):
        client.get_object("reports", "q1")

    store.stop()
    shutil.rmtree(store.home / "postgresql")
    store.manage("rebuild")
    store.start()
    assert mc.attempt("cat", "app/reports/q1").returncode
    slapd.set_members(slapd.data, slapd.analyst)
    wait_for(lambda: mc.attempt("cat", "app/reports/q1").stdout == "figures", "the key to work")
    logged = "".join(log.read_text() for log in store.home.rglob("*.log"))
    assert "AssumeRoleWithLDAPIdentity" in logged
    assert "of-a-person" not in logged
    assert SERVICE_PASSWORD not in logged
