"""A real `objstore server` in an environment that was not made for it, started twice."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from storage_nodes.formats.shard_name import JOURNAL
from tests.support.accounts import client_for
from tests.support.directories import store_directory
from tests.support.local_store import SMALL, LocalStore, wait_for

pytestmark = pytest.mark.cluster

KEY = ("owner", "owners-password")
VARIABLES = {
    "MINIO_ROOT_USER": KEY[0],
    "MINIO_ROOT_PASSWORD": KEY[1],
    "OBJSTORE_S3_HOST": "127.0.0.1",
    "OBJSTORE_CONSOLE_HOST": "127.0.0.1",
    "DATABASE_URL": "postgresql:///app?host=/nonexistent",
    "REDIS_URL": "unix:///nonexistent",
    "PGPORT": "6543",
    "BROKER_URL": "memory://",
    "CELERY_BROKER_URL": "memory://",
    "DJANGO_SETTINGS_MODULE": "app.settings",
    "WEB_CONCURRENCY": "auto",
    "LC_ALL": "xx_XX.UTF-8",
}


@pytest.fixture
def store():
    with store_directory() as parent:
        store = LocalStore(Path(parent, "a,b 'c\" $home %41 {é}[*]?#\\\n;x "), SMALL | VARIABLES)
        server = [sys.executable, "manage.py", "server", "--compat", str(store.home)]
        store.run_command = ["nohup", *server]
        yield store
        store.discard()


def test_it_starts_among_foreign_variables_and_files_and_after_a_chmod(store):
    (store.home / "logs").mkdir(parents=True)
    (store.home / ".DS_Store").touch()
    store.start()
    s3 = client_for(store.access.endpoint, *KEY)
    os.killpg(int((store.home / "run/runner.lock").read_text()), signal.SIGHUP)
    s3.put_object(Bucket="logs", Key="a", Body=b"kept")
    store.wait_for_console()
    wait_for(lambda: any(store.home.glob(f"drives/*/*/{JOURNAL}/*")), "a job", tail=store.log_tail)
    assert store.sql("SELECT DISTINCT storage_policy, drives FROM segment") == [("rep-1", [1])]
    assert "logs" in store.manage("bucket", "set", "logs", "--storage-policy", "ec-2-1")
    s3.put_object(Bucket="logs", Key="coded", Body=bytes(9 << 20))
    assert store.is_ready(), "under nohup, a hangup must not stop it"
    assert store.interrupt() == 0

    subprocess.run(["chmod", "-R", "777", store.home], check=True)
    (store.home / "later").mkdir()
    store.start()
    s3 = client_for(store.access.endpoint, *KEY)
    assert [one["Name"] for one in s3.list_buckets()["Buckets"]] == ["later", "logs"]
    assert s3.get_object(Bucket="logs", Key="a")["Body"].read() == b"kept"
    headers = s3.head_object(Bucket="logs", Key="coded")["ResponseMetadata"]["HTTPHeaders"]
    assert headers["x-objstore-durability"] == "coded-3"
    assert (store.home / "keys").stat().st_mode & 0o007 == 0
