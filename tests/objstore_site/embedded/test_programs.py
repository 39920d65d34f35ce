"""Whose PostgreSQL and Redis an embedded server runs: conda-forge's, else the machine's own."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from objstore_site.embedded import programs

NOBODY = "http://127.0.0.1:9"


@pytest.fixture
def alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A machine that reaches no conda-forge and has no PostgreSQL or Redis; its /usr/lib."""
    for name in ("HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"):
        monkeypatch.setenv(name, NOBODY)
    for name in ("NO_PROXY", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("RATTLER_CACHE_DIR", str(tmp_path / "cache"))
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr(programs, "FETCHED", tmp_path / "servers")
    monkeypatch.setattr(programs, "DEBIAN", tmp_path / "lib")
    programs.postgresql.cache_clear()
    programs.redis_server.cache_clear()
    yield tmp_path / "lib"
    programs.postgresql.cache_clear()
    programs.redis_server.cache_clear()


def _has(directory: Path, version: str) -> Path:
    directory.mkdir(parents=True)
    program = directory / "postgres"
    program.write_text(f"#!/bin/sh\necho 'postgres (PostgreSQL) {version} (Debian {version}-1)'\n")
    program.chmod(0o755)
    return directory


def test_without_any_a_sentence_says_why_and_what_to_install(
    alone: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir("/")
    with pytest.raises(RuntimeError, match=r"conda-forge failed: .*apt install postgresql\)"):
        programs.postgresql(None)
    with pytest.raises(RuntimeError, match=r"conda-forge failed: .*apt install redis-server\)"):
        programs.redis_server()


def test_a_new_database_takes_the_newest_of_the_machine(alone: Path) -> None:
    _has(alone / "15" / "bin", "15.18")
    newest = _has(alone / "17" / "bin", "17.2")

    assert programs.postgresql(None) == newest


def test_an_old_database_opens_with_the_version_that_made_it(alone: Path) -> None:
    maker = _has(alone / "15" / "bin", "15.18")
    _has(alone / "17" / "bin", "17.2")

    assert programs.postgresql(15) == maker
    with pytest.raises(RuntimeError, match=r"created by version 14.*postgresql-14\)"):
        programs.postgresql(14)


def test_what_an_interrupted_fetch_left_is_not_used(alone: Path) -> None:
    (programs.FETCHED / "bin").mkdir(parents=True)
    (programs.FETCHED / "bin" / "redis-server").touch()

    with pytest.raises(RuntimeError, match="no redis-server"):
        programs.redis_server()
    assert not programs.are_fetched(programs.FETCHED)


@pytest.mark.parametrize("crashes", [1, 2])
def test_a_fetch_that_crashes_counts_when_it_was_complete_and_is_tried_again_when_not(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, crashes: int
) -> None:
    interpreter = tmp_path / "python"
    interpreter.write_text(
        "#!/bin/sh\n"
        'echo >> "$3.tries"\n'
        f'[ $(wc -l < "$3.tries") -lt {crashes} ] || {{ mkdir "$3"; echo "$4" > "$3/complete"; }}\n'
        "kill -SEGV $$\n"
    )
    interpreter.chmod(0o755)
    monkeypatch.setattr(programs.sys, "executable", str(interpreter))

    assert programs.fetch(tmp_path / "made", ["a-program 1.*"]) == ""
    assert (tmp_path / "made.tries").read_text() == "\n" * crashes


def test_a_newer_minor_release_is_installed_beside_the_running_one(
    alone: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    offered = iter(["16.14", "16.14", "16.15"])

    def fetch(directory: Path, packages: list[str]) -> str:
        if not directory.exists():
            _has(directory / "bin", next(offered))
            programs.complete(directory).touch()
        return ""

    monkeypatch.setattr(programs, "fetch", fetch)
    running = programs.postgresql(16)

    assert programs.update_postgresql(16) == ("16.14", "16.14")
    assert programs.update_postgresql(16) == ("16.14", "16.15")
    assert programs.version_text(programs.postgresql(16) / "postgres") == "16.15"
    assert programs.version_text(running / "postgres") == "16.14"


def test_the_machines_servers_save_the_download(
    alone: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    postgresql = _has(alone / "15" / "bin", "15.18")
    assert programs.needs_download()
    redis = _has(alone.parent / "bin", "7.0.15") / "redis-server"
    redis.with_name("postgres").rename(redis)
    monkeypatch.setattr(programs, "fetch", lambda *_: pytest.fail("tried to download"))

    assert not programs.needs_download()
    assert (programs.postgresql(None), programs.redis_server()) == (postgresql, redis)


def test_the_version_of_another_hosts_database_is_fetched(
    alone: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fetch(directory: Path, packages: list[str]) -> str:
        _has(directory / "bin", packages[0].split()[1].replace("*", "18"))
        return ""

    monkeypatch.setattr(programs, "fetch", fetch)

    assert programs.version_text(programs.postgresql(15) / "postgres") == "15.18"


def test_a_failing_download_of_etcd_is_tried_ever_more_rarely(
    alone: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    attempts, now = [], 0
    monkeypatch.setattr(programs, "monotonic", lambda: now)
    monkeypatch.setattr(programs, "fetch", lambda *_: attempts.append(now) or "no network")

    while (now := now + 2) < 1000:
        with pytest.raises(RuntimeError, match="no network"):
            programs.etcd.__wrapped__()

    assert attempts[:2] == [2, 12]
    assert 200 < attempts[-1] - attempts[-2] <= 300
