"""As root, PostgreSQL runs as somebody else, also where that account may not go."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest

from objstore_site.embedded import programs
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.system import privileges


@pytest.fixture
def closed() -> Iterator[Path]:
    """A directory that nobody but its owner may enter, as /root is; short, for a socket's path."""
    with tempfile.TemporaryDirectory(prefix="pg-", dir="/tmp") as directory:
        yield Path(directory)


@pytest.mark.skipif(os.geteuid() != 0, reason="an ordinary user runs PostgreSQL as itself")
def test_root_starts_a_clone_that_only_root_may_enter(
    closed: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    theirs = programs.postgresql(programs.POSTGRESQL).parent
    shutil.copytree(theirs, closed / "servers", symlinks=True)
    monkeypatch.setattr(programs, "postgresql", lambda major: closed / "servers" / "bin")
    server = EmbeddedPostgres(closed / "data", closed / "sock", log=closed / "postgres.log")

    server.start()

    try:
        with psycopg.connect(server.url("postgres")) as connection:
            assert connection.execute("select 1").fetchone() == (1,)
    finally:
        server.stop()


def test_a_child_whose_parent_died_before_it_could_tell_ends_at_once() -> None:
    nobody = os.getpid() + 1

    ended = subprocess.run(["true"], preexec_fn=privileges.dying_with(nobody, signal.SIGTERM))

    assert ended.returncode == 1


def test_stores_that_start_together_create_the_account_once(tmp_path, monkeypatch):
    useradd, accounts = tmp_path / "useradd", tmp_path / "accounts"
    useradd.write_text(f"#!/bin/sh\n[ -e {accounts} ] || (sleep 0.2; echo added >> {accounts})\n")
    useradd.chmod(0o700)
    monkeypatch.setattr(shutil, "which", lambda *_, **__: str(useradd))
    monkeypatch.setattr(privileges, "_ACCOUNT_LOCK", tmp_path / "lock")

    with ThreadPoolExecutor(3) as stores:
        list(stores.map(privileges._make_account, ["account"] * 3))

    assert accounts.read_text() == "added\n"
