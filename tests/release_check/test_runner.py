"""The runner, on small parts in a repository of its own."""

import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from tests.support.nodes import wait_until
from tests.support.repository import REPOSITORY

PROGRAM = """
from tests.release_check import parts, processes, runner
processes.GRACE_S = 0.1
scripts = {scripts}.items()
raise SystemExit(runner.main([parts.Part(n, ["sh", "-c", s], **{options}) for n, s in scripts]))
"""
ORPHAN = "trap '' INT TERM; (setsid sleep 300 & echo $! > build/new); mv build/new build/pid"


@pytest.fixture(autouse=True)
def repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    subprocess.run(["git", "init", "--quiet"], check=True)
    Path(".gitignore").write_text("build\n__pycache__\n")
    commit()


def commit():
    subprocess.run(["git", "add", "."], check=True)
    author = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
    subprocess.run(["git", *author, "commit", "--allow-empty", "-qm", "Change"], check=True)


def start(scripts, *arguments, **options):
    program = PROGRAM.format(scripts=scripts, options={"runs_pytest": False} | options)
    return subprocess.Popen(
        [sys.executable, "-c", program, *arguments],
        env=os.environ | {"PYTHONPATH": str(REPOSITORY), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def finish(process):
    """The exit status, and the table's results or else the output."""
    output, _ = process.communicate(timeout=120)
    rows = re.findall(r"^([a-z]+)  +(\w+(?: \w+)?)", output, re.M)
    return process.returncode, dict(rows) or output


def run(scripts, *arguments, **options):
    return finish(start(scripts, *arguments, **options))


def orphan_exists():
    return psutil.pid_exists(int(Path("build/pid").read_text()))


def test_it_continues_after_a_failure_and_resumes_with_what_has_not_passed():
    assert run({"a": "false", "b": "true"}) == (1, {"a": "failed", "b": "passed"})
    assert run({"a": "true", "b": "false"}) == (0, {"a": "passed", "b": "passed"})


def test_named_parts_run_again_and_do_not_stand_for_the_others():
    assert run({"a": "true", "b": "true"}, "--only", "b") == (1, {"a": "not run", "b": "passed"})
    assert run({"b": "false"}, "--only", "b") == (1, {"b": "failed"})


def test_an_unknown_part_is_refused():
    status, output = run({"a": "true"}, "--only", "b")

    assert status == 2
    assert "no such part: b" in output


def test_a_pass_counts_neither_for_a_dirty_tree_nor_for_the_next_commit():
    assert run({"a": "true"}) == (0, {"a": "passed"})

    Path("new.py").touch()
    status, output = run({"a": "true"})
    assert status == 2
    assert "uncommitted changes" in output

    commit()
    assert run({"a": "true"}, "--list") == (1, {"a": "not run"})


def test_a_change_during_a_part_ends_the_run():
    assert run({"a": "echo >> .gitignore", "b": "true"}) == (1, {"a": "failed", "b": "not run"})


def test_a_part_inherits_no_selection_and_no_store(monkeypatch):
    for name in ("MAKEFLAGS", "ARGS", "TESTS", "DATABASE_URL"):
        monkeypatch.setenv(name, "inherited")

    assert run({"a": 'test -z "$MAKEFLAGS$ARGS$TESTS$DATABASE_URL"'}) == (0, {"a": "passed"})


def test_pytest_must_run_tests_and_skip_none_that_this_processor_can_run():
    Path("test_it.py").write_text(
        "import pytest\n"
        "def test_plain(): pass\n"
        "def test_root(): pytest.skip('needs root')\n"
        "def test_vectors(): pytest.skip('this processor has no AVX-512')\n"
    )
    commit()
    command = f"{shlex.quote(sys.executable)} -m pytest"
    scripts = {"a": f"{command} -k 'not root'", "b": command, "c": f"{command} --co", "d": "true"}

    assert run(scripts, runs_pytest=True) == (
        1,
        {"a": "passed", "b": "skipped", "c": "failed", "d": "failed"},
    )
    assert run({"a": "true"}, "--only", "a", runs_pytest=True) == (1, {"a": "failed"})


def test_a_finished_part_leaves_no_process():
    assert run({"a": ORPHAN}) == (0, {"a": "passed"})
    assert not orphan_exists()


def test_a_part_that_takes_too_long_is_ended(tmp_path):
    assert run({"a": f"{ORPHAN}; sleep 300"}, timeout_s=0.3) == (1, {"a": "timed out"})

    here = [one.pid for one in psutil.process_iter(["cwd"]) if one.info["cwd"] == str(tmp_path)]
    assert here == [os.getpid()]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_run_excludes_others_and_a_signal_ends_it_with_its_processes(number):
    process = start({"a": f"{ORPHAN}; sleep 300", "b": "true"})
    try:
        wait_until(Path("build/pid").exists, within_s=60)
        assert "another release check is running" in run({"b": "true"})[1]
        assert orphan_exists()
    finally:
        process.send_signal(number)

    assert finish(process) == (1, {"a": "interrupted", "b": "not run"})
    assert not orphan_exists()
