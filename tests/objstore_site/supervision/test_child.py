"""A child of the runner: watched, restarted with back-off, ended with all it started."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from objstore_site.supervision.adoption import Adopted
from objstore_site.supervision.child import Child
from objstore_site.supervision.fork_server import ForkServer, Independent
from objstore_site.supervision.interpreter import Interpreter, Starter
from objstore_site.system.installation import REPOSITORY
from objstore_site.system.waiting import wait_until

LONG_ENOUGH_S = 60


@pytest.fixture(scope="module", params=["interpreter", "fork server"])
def starter(request, tmp_path_factory) -> Iterator[Starter]:
    """Both ways a child comes to be: what is promised of it does not depend on them."""
    interpreter = Interpreter(
        environment={**os.environ, "PYTHONPATH": str(REPOSITORY)},
        directory=tmp_path_factory.mktemp("children"),
    )
    if request.param == "interpreter":
        yield interpreter
        return
    server = ForkServer(interpreter, interpreter.directory / "fork-server.log")
    yield server
    server.end()


@pytest.fixture
def make_child(starter: Starter, tmp_path: Path) -> Iterator[object]:
    made: list[Child] = []

    def make(code: str) -> Child:
        command = ["tests.support.run_code", code]
        child = Child("test", command, starter, tmp_path / "test.log", stop_order=1)
        made.append(child)
        return child

    yield make
    for child in made:
        child.finish(within_s=0)


def _dies(child: Child) -> str:
    told: list[str | None] = []

    def died() -> bool:
        told.append(child.death())
        return told[-1] is not None

    wait_until(died, what="the child to die", timeout_s=LONG_ENOUGH_S)
    return str(told[-1])


def test_a_death_is_told_once_with_its_reason(make_child) -> None:
    child = make_child("import sys; sys.exit(3)")
    child.start()

    assert _dies(child) == "exit code 3"
    assert child.death() is None


def test_a_killed_child_says_by_which_signal(make_child) -> None:
    child = make_child("import signal; signal.pause()")
    child.start()

    os.kill(child.process.pid, signal.SIGKILL)

    assert _dies(child) == "killed by SIGKILL"


def test_each_death_doubles_the_wait(make_child) -> None:
    child = make_child("")
    waits = []

    for _ in range(3):
        waits.append(child.backoff_s())
        child.start()
        _dies(child)

    assert waits[0] == 0.5
    assert 0.75 <= waits[1] <= 1.0
    assert 1.5 <= waits[2] <= 2.0


def test_the_wait_has_an_end_however_many_deaths(make_child) -> None:
    child = make_child("")
    child.deaths = 5000

    assert 22.5 <= child.backoff_s() <= 30.0


def test_a_child_takes_its_own_children_along(make_child, tmp_path: Path) -> None:
    child = make_child(
        "import subprocess, sys, pathlib\n"
        "p = subprocess.Popen([sys.executable, '-c', 'import signal; signal.pause()'])\n"
        f"pathlib.Path({str(tmp_path / 'new')!r}).write_text(str(p.pid))\n"
        f"pathlib.Path({str(tmp_path / 'new')!r}).rename({str(tmp_path / 'pid')!r})\n"
        "raise SystemExit(1)"
    )
    child.start()
    wait_until((tmp_path / "pid").exists, what="the grandchild", timeout_s=LONG_ENOUGH_S)
    grandchild = int((tmp_path / "pid").read_text())

    _dies(child)

    wait_until(lambda: _is_gone(grandchild), what="its end", timeout_s=LONG_ENOUGH_S)


def test_a_deaf_child_is_killed_in_the_end(make_child, tmp_path: Path) -> None:
    child = make_child(
        "import signal, pathlib\n"
        "signal.signal(signal.SIGTERM, signal.SIG_IGN)\n"
        f"pathlib.Path({str(tmp_path / 'deaf')!r}).touch()\n"
        "while True: signal.pause()"
    )
    child.start()
    wait_until((tmp_path / "deaf").exists, what="deafness", timeout_s=LONG_ENOUGH_S)

    child.ask_to_stop()

    assert not child.finish(within_s=0.1)
    assert child.process is None


def test_last_words_are_the_error_not_the_farewell(make_child) -> None:
    child = make_child("print('Error: no disk', flush=True); print('bye', flush=True)")
    child.start()
    _dies(child)

    assert child.last_words() == "Error: no disk"


@pytest.mark.parametrize(
    "said", ["CommandError", "objstore_core.base.errors.InvalidTag: InvalidTag"]
)
def test_last_words_are_for_people(make_child, said: str) -> None:
    child = make_child(f"print('{said}: No such colour.')")
    child.start()
    _dies(child)

    assert child.last_words() == "No such colour."


def test_last_words_of_an_earlier_start_do_not_count(make_child) -> None:
    child = make_child("print('bye', flush=True)")
    child.log.write_text("Error: long ago\n")
    child.start()
    _dies(child)

    assert child.last_words() == "bye"


def _is_gone(pid: int) -> bool:
    try:
        return bool(psutil.Process(pid).status() == psutil.STATUS_ZOMBIE)
    except psutil.NoSuchProcess:
        return True


def test_a_long_log_is_cut_while_the_process_goes_on(make_child, tmp_path: Path) -> None:
    child = make_child(
        "import os, time; print('first', flush=True)\n"
        f"while not os.path.exists({str(tmp_path / 'go')!r}): time.sleep(0.01)\n"
        "print('second')"
    )
    child.start()
    wait_until(lambda: child.log.read_text() == "first\n", what="its line", timeout_s=LONG_ENOUGH_S)
    child.shorten_log(most=3)
    (tmp_path / "go").touch()

    assert child.log.with_suffix(".log.1").read_text() == "first\n"
    _dies(child)
    assert child.log.read_text() == "second\n"


def test_only_adopted_children_outlive_the_fork_server_and_the_next_has_another(
    tmp_path: Path,
) -> None:
    interpreter = Interpreter(environment=dict(os.environ), directory=REPOSITORY)
    server = ForkServer(interpreter, tmp_path / "server.log")
    command = ["tests.support.run_code", "import signal; signal.pause()"]
    first, second = (Child("test", command, server, tmp_path / "log", stop_order=1) for _ in "12")
    first.start()
    adopted = Child("test", command, Independent(server, interpreter), first.log, stop_order=1)
    adopted.start()
    assert isinstance(adopted.process, Adopted)
    old = psutil.Process(first.process.pid).parent()

    old.kill()

    assert _dies(first) == "killed by SIGTERM"
    second.start()
    assert psutil.Process(second.process.pid).parent() != old
    server.end()
    assert _dies(second) == "killed by SIGTERM"

    assert adopted.death() is None
    os.killpg(adopted.process.pid, signal.SIGUSR1)
    assert _dies(adopted) == "killed by SIGUSR1"
    adopted.start()
    assert not isinstance(adopted.process, Adopted)
    adopted.finish(within_s=0)


def test_a_fork_server_that_cannot_load_is_a_death_with_a_reason(tmp_path: Path) -> None:
    environment = {**os.environ, "DJANGO_SETTINGS_MODULE": "nowhere"}
    interpreter = Interpreter(environment=environment, directory=REPOSITORY)
    server = ForkServer(interpreter, tmp_path / "server.log")
    child = Child("test", ["tests.support.run_code", ""], server, tmp_path / "log", stop_order=1)

    child.start()

    assert _dies(child) == "exit code 1"
    assert str(tmp_path / "server.log") in child.last_words()
    assert "nowhere" in (tmp_path / "server.log").read_text()

    child.starter = Independent(server, interpreter)
    child.start()
    assert _dies(child) == "exit code 0"
    server.end()


def test_the_worker_is_loaded_on_request_and_exit_handlers_still_run(tmp_path):
    server = ForkServer(Interpreter(environment=os.environ, directory=REPOSITORY), tmp_path / "log")
    code = "import atexit, sys; atexit.register(print, 'celery.apps.worker' in sys.modules)"
    command, output = ["tests.support.run_code", f"{code}; sys.exit(3)"], tmp_path / "output"
    try:
        assert server.start(command, output).wait() == 3
        server.load_rest(wait=True)
        assert server.start(command, output).wait() == 3
    finally:
        server.end()

    assert output.read_text().split() == ["False", "True"]


def test_as_process_one_it_reaps_only_children_that_nobody_waits_for(tmp_path):
    code = """if True:
        import os, subprocess
        from objstore_site.supervision.adoption import reaping_orphan
        own, orphan = [subprocess.Popen(["sh", "-c", "exit 3"]) for _ in range(2)]
        for one in (own, orphan):
            os.waitid(os.P_PID, one.pid, os.WEXITED | os.WNOWAIT)
        os.getpid = lambda: 1
        for _ in range(3):
            with reaping_orphan():
                own.poll()
        print(own.returncode, os.path.exists(f"/proc/{orphan.pid}"))
    """
    interpreter = Interpreter(environment=os.environ, directory=REPOSITORY)

    interpreter.start(["tests.support.run_code", code], tmp_path / "log").wait()

    assert (tmp_path / "log").read_text() == "3 False\n"


def test_a_pool_that_shrinks_and_grows_again_has_lost_no_worker(make_child, monkeypatch):
    child = make_child("import time; time.sleep(60)")
    child.may_shrink = True
    child.start()
    child.workers = frozenset({11, 12, 13})
    monkeypatch.setattr("objstore_site.supervision.child._children", lambda _: {21, 22, 23})
    child.log.write_text(
        "Process 'ForkPoolWorker-11' pid:12 exited with 'signal 9 (SIGKILL)'\n"
        '{"msg":"Gateway worker exited","worker":13,"code":-11}\n'
    )

    assert child.lost_workers() == [12, 13]
