"""Which interpreter `make venv` takes."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.repository import REPOSITORY


def chosen(*path: Path) -> str:
    """What is printed with these directories first on the PATH, before the system's own."""
    done = subprocess.run(
        ["bash", str(REPOSITORY / "requirements" / "interpreter.sh")],
        env={"PATH": ":".join([*map(str, path), "/usr/bin", "/bin"])},
        capture_output=True,
        text=True,
        check=True,
    )
    return done.stdout.strip()


def stand_in(directory: Path, name: str, script: str) -> None:
    """An interpreter that says what it is told to, or fails."""
    directory.mkdir(exist_ok=True)
    (directory / name).write_text(f"#!/bin/sh\n{script}\n")
    (directory / name).chmod(0o755)


def test_the_fastest_one_is_taken(tmp_path: Path) -> None:
    stand_in(tmp_path / "a", "python3", "echo 0 3 /opt/plain build/python3")
    stand_in(tmp_path / "b", "python3", "echo 0 2 /opt/tuned build/python3")

    assert chosen(tmp_path / "a", tmp_path / "b") == "/opt/tuned build/python3"


def test_one_with_ready_made_packages_comes_before_a_faster_one(tmp_path: Path) -> None:
    stand_in(tmp_path / "a", "python3.15", "echo 2 1 /opt/new")
    stand_in(tmp_path / "a", "python3.14", "echo 0 2 /opt/old")

    assert chosen(tmp_path / "a") == "/opt/old"


@pytest.mark.parametrize("script", ["exit 127", "echo 'not installed' >&2; exit 1"])
def test_one_that_does_not_start_is_passed_over(tmp_path: Path, script: str) -> None:
    stand_in(tmp_path / "a", "python3.14", script)
    (tmp_path / "b").mkdir()
    (tmp_path / "b" / "python3").symlink_to(sys.executable)

    found = chosen(tmp_path / "a", tmp_path / "b")

    code = "import ensurepip, sys, venv; assert sys.version_info >= (3, 14)"
    assert subprocess.run([found, "-c", code], check=False).returncode == 0


def test_an_optimized_build_wins_even_if_the_machine_was_busy_during_its_timing(tmp_path) -> None:
    for name, options, lap_s in (("plain", "", 0), ("optimized", "--enable-optimizations", 9)):
        build = f"""
import itertools, sys, sysconfig, time
sysconfig.get_config_vars()["CONFIG_ARGS"] = "{options}"
sys.base_prefix = sys.executable = "/{name}"
time.perf_counter = itertools.count(0, {lap_s}).__next__
exec(sys.argv[1])
"""
        stand_in(tmp_path / name, "python3", f"exec {sys.executable} -c '{build}' \"$2\"")

    assert chosen(tmp_path / "plain", tmp_path / "optimized") not in ("/plain", "")


def test_an_environment_that_is_too_old_is_replaced_but_keeps_its_servers(tmp_path) -> None:
    for name in ("servers", "servers-etcd-3.4", "lib"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "file").touch()
    stand_in(tmp_path / "bin", "python", "exit 1")
    create = f"mkdir {tmp_path}/bin && ln -s /bin/true {tmp_path}/bin/python"
    stand_in(tmp_path / "servers", "new", f'[ "$1" = --version ] || {{ {create}; }}')
    variables = [f"VENV={tmp_path}", f"FIND_PYTHON=echo {tmp_path}/servers/new"]

    subprocess.run(["make", *variables, f"{tmp_path}/.installed"], cwd=REPOSITORY, check=True)

    kept = {file.parent.name for file in tmp_path.glob("*/file")}
    assert kept == {"servers", "servers-etcd-3.4"}
