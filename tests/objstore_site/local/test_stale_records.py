"""What a killed store left in `run/` is not mistaken for a running store."""

import fcntl
import socket
import subprocess
from dataclasses import replace
from types import SimpleNamespace

import pytest

from objstore_core.base.config import Config
from objstore_site import locks
from objstore_site.embedded.redis import EmbeddedRedis
from objstore_site.failover import data_directory, fencing, members
from objstore_site.home.directory import Home
from objstore_site.processes import listeners
from objstore_site.running import Servers, read_servers, servers_file, write_servers
from objstore_site.system import marks, waiting
from objstore_site.system.complaint import Complaint

SERVERS = Servers(database_url="postgresql:///a", redis_url="unix:///b")


@pytest.fixture
def home(tmp_path_factory):
    home = Home(tmp_path_factory.mktemp("home"))  # short enough for sockets
    home.prepare()
    return home


@pytest.fixture
def site(home):
    config = replace(Config.from_env({}), home=home.path)
    return SimpleNamespace(home=home, config=config, postgres_sockets=home.run)


def shell(*arguments, **options):
    """A process with these arguments, which exits with 0 when its input is closed."""
    command = ["sh", "-c", "echo; read line; true", *arguments]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, **options)
    process.stdout.readline()
    return process


def test_addresses_count_only_while_their_runner_holds_the_lock(home):
    with locks.runner_lock(home.path).open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        write_servers(home.path, SERVERS)
        assert read_servers(home.path) == SERVERS
    assert read_servers(home.path) is None
    home.lock()
    assert read_servers(home.path) is None


@pytest.mark.parametrize("text", ["", "\0" * 20, '{"host": "a'])
def test_a_truncated_record_counts_as_missing(home, site, text):
    servers_file(home.path).write_text(text)
    (home.run / "gateway-address.json").write_text(text)
    assert read_servers(home.path) is None
    assert listeners.read(site.config, "gateway") is None


def test_a_command_that_tests_the_lock_does_not_prevent_a_start(home, monkeypatch):
    with locks.runner_lock(home.path).open("w") as probe:
        fcntl.flock(probe, fcntl.LOCK_SH)
        assert locks.has_runner_exited(home.path)
        clock = SimpleNamespace(monotonic=lambda: 0, sleep=lambda _: probe.close())
        monkeypatch.setattr(waiting, "time", clock)
        home.lock()
    assert not locks.has_runner_exited(home.path)


def test_the_redis_of_another_directory_is_neither_adopted_nor_stopped(home):
    ours, other = EmbeddedRedis(home.run), EmbeddedRedis(home.logs)
    other.start()
    try:
        (home.run / "redis.pid").write_text(f"{other.process.pid}\n")
        ours.start()
        ours.stop()
        assert other.process.poll() is None
    finally:
        other.stop()


@pytest.mark.parametrize("is_ours", [True, False])
def test_fencing_kills_only_this_homes_patroni(home, site, is_ours):
    file = members.patroni_file(site.config) if is_ours else "/another/patroni.yml"
    with shell("patroni", file) as process:
        (home.run / "patroni.pid").write_text(f"{process.pid}\n")
        fencing.stop_primary(site)
    assert process.returncode == (-9 if is_ours else 0)


def test_patroni_starts_without_stale_lock_files_and_not_beside_an_invisible_server(home, site):
    home.database.mkdir()
    path = home.run / f".s.PGSQL.{members.POSTGRES_PORT}"
    files = [home.database / "postmaster.pid", path.with_name(f"{path.name}.lock")]
    for file in files:
        file.touch()
    other = socket.create_server(str(path), family=socket.AF_UNIX)
    with other, pytest.raises(RuntimeError, match="another container"):
        data_directory.make_ready_to_start(site)
    assert all(file.exists() for file in files)
    data_directory.make_ready_to_start(site)
    assert not any(file.exists() for file in files)


def test_a_process_with_another_volume_at_the_same_path_is_not_ours(home):
    variables = {marks.MARK: str(home.path), "PATH": "/usr/bin:/bin"}
    script = 'mount -t tmpfs none "$0" && echo && read line'
    command = ["unshare", "--mount", "sh", "-c", script, home.path]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with shell(env=variables) as ours, subprocess.Popen(command, env=variables, **pipes) as other:
        if not other.stdout.readline():
            pytest.skip("needs the right to mount")
        assert [process.pid for process in marks.marked(home.path)] == [ours.pid]


def test_deleting_the_lock_file_admits_no_second_store_and_hides_no_store(home, monkeypatch):
    monkeypatch.setattr("objstore_site.home.directory._LOCK_TIMEOUT_S", 0)
    (home.path / "location.json").touch()
    home.lock()
    write_servers(home.path, SERVERS)
    locks.runner_lock(home.path).unlink()
    assert read_servers(home.path) == SERVERS

    with pytest.raises(Complaint, match="already running"):
        Home(home.path).lock()

    assert read_servers(home.path) == SERVERS
    assert not locks.is_locked(home.path)  # replacing a key file in the home needs that lock
    home.unlock()
    assert not locks.has_runner(home.path)
