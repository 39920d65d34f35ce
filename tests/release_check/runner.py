"""Run the parts of the release check that have not yet passed on this commit."""

import argparse
import fcntl
import os
import re
import shlex
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from tests.release_check import junit, results
from tests.release_check.parts import Part
from tests.release_check.processes import Supervisor
from tests.release_check.results import Result

DIRECTORY = Path("build/release-check")
# Variables that could narrow a part, or point it at a store other than its own.
NOT_INHERITED = re.compile(
    r"(OBJSTORE_|AWS_|MAKE).*|MFLAGS|ARGS|TESTS|CLIENTS|PYTEST_(ADDOPTS|FLAGS)"
    r"|DATABASE_URL|REDIS_URL|DJANGO_SETTINGS_MODULE"
)


def main(parts: Sequence[Part]) -> int:
    """Check the repository in the working directory. Return 0 only if every part has passed."""
    parser = argparse.ArgumentParser(prog="python -m tests.release_check", description=__doc__)
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--only", nargs="+", metavar="PART", help="run these, even if they passed")
    action.add_argument("--list", action="store_true", help="print the table and run nothing")
    arguments = parser.parse_args()
    if unknown := set(arguments.only or ()) - {part.name for part in parts}:
        parser.error(f"no such part: {', '.join(sorted(unknown))}; --list shows the parts")
    try:
        commit = _clean_commit()
    except subprocess.CalledProcessError:
        parser.error("results belong to a commit, so the check needs a git checkout")
    if commit is None:
        if arguments.list:
            print(results.table({part.name: Result() for part in parts}))
        parser.error("the tree has uncommitted changes or untracked files; see `git status`")

    directory = DIRECTORY / commit
    if not arguments.list:
        directory.mkdir(parents=True, exist_ok=True)
        with (DIRECTORY / "lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                parser.error("another release check is running in this checkout")
            pending = [part.name for part in parts if not results.load(directory, part.name).passed]
            _run_parts([part for part in parts if part.name in (arguments.only or pending)], commit)

    saved = {part.name: results.load(directory, part.name) for part in parts}
    passed = sum(result.passed for result in saved.values())
    print(results.table(saved))
    print(f"{passed} of {len(parts)} parts passed on {commit[:8]}. The logs are in {directory}.")
    return 0 if passed == len(parts) else 1


def _clean_commit() -> str | None:
    """Return the commit that is checked out, or None if the tree differs from it."""
    if subprocess.check_output(["git", "status", "--porcelain", "--untracked-files=normal"]):
        return None
    return subprocess.check_output(["git", "rev-parse", "HEAD"], text=True).strip()


def _run_parts(parts: Sequence[Part], commit: str) -> None:
    supervisor, directory = Supervisor(), DIRECTORY / commit
    for part in parts:
        log = directory / f"{part.name}.log"
        print(f"Running {part.name} ({log})", flush=True)
        results.save(directory, part.name, Result("unfinished"))
        started = time.monotonic()
        status, detail = _run_part(supervisor, part, log)
        if has_changed := _clean_commit() != commit:
            status, detail = "failed", "the tree changed during this part"
        duration_s = round(time.monotonic() - started)
        results.save(directory, part.name, Result(status, detail, duration_s))
        if has_changed or supervisor.is_interrupted:
            return


def _run_part(supervisor: Supervisor, part: Part, log: Path) -> tuple[str, str]:
    report = log.with_suffix(".xml").absolute()
    report.unlink(missing_ok=True)
    environment = {
        name: value for name, value in os.environ.items() if not NOT_INHERITED.fullmatch(name)
    }
    environment["PYTEST_ADDOPTS"] = shlex.quote(f"--junitxml={report}")
    exit_status = supervisor.run(part.command, environment, log, part.timeout_s)
    if exit_status is None and supervisor.is_interrupted:
        return "interrupted", ""
    if exit_status is None:
        return "timed out", f"the limit is {part.timeout_s / 60:g} minutes"
    if exit_status:
        return "failed", f"exit status {exit_status}"
    return junit.evaluate(report) if part.runs_pytest else ("passed", "")
