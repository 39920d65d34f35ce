"""`make deploy-check`: a store works on PostgreSQL 14, which Django no longer supports."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from objstore_site.embedded import programs
from tests.deploy.check_pythons import SETTINGS, check_dashboard, check_objects
from tests.support.directories import store_directory
from tests.support.local_store import LocalStore


@pytest.fixture
def database_url():
    prefix = Path(sys.prefix) / "postgresql-14"
    assert not programs.fetch(prefix, ["postgresql 14.*"])
    user = "nobody" if os.geteuid() == 0 else None
    with store_directory() as directory:
        if user:
            shutil.chown(directory, user)

        def run(program, *arguments):
            command = [prefix / "bin" / program, "-D", "data", *arguments]
            subprocess.run(command, cwd=directory, user=user, check=True)

        run("initdb", "--username=objstore", "--encoding=UTF8", "--data-checksums")
        run("pg_ctl", "-l", "log", "-o", f"-c listen_addresses= -k {directory}", "start")
        try:
            yield f"postgresql://objstore@/postgres?host={directory}"
        finally:
            run("pg_ctl", "-m", "immediate", "stop")


def test_a_store_migrates_serves_and_verifies(database_url):
    with store_directory(on_disk=True) as directory:
        store = LocalStore(directory / "store", SETTINGS | {"DATABASE_URL": database_url})
        try:
            store.start()
            check_objects(store)
            check_dashboard(store)
            store.manage("cluster", "verify")
            assert not (store.home / "postgresql").exists()
        finally:
            print(store.log_tail())
            store.discard()
