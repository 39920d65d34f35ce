"""Root in a container lacks CAP_SYS_PTRACE, and must still recognize the database's processes."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from objstore_site.system import privileges
from tests.support.repository import REPOSITORY

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")

WITHOUT_PTRACE = ["setpriv", "--bounding-set=-sys_ptrace", "--inh-caps=-sys_ptrace"]
PROGRAM = """
import pathlib, sys
from objstore_site.local import pid_files, postgres_lock, startup_progress

for data in map(pathlib.Path, sys.argv[1:]):
    (data / "postmaster.pid").write_text(pid := input())
    is_found = pid_files.owner(data / "postmaster.pid", "postgres") is not None
    (data / "postmaster.pid").write_text(f"-{pid}")  # a recovery in single-user mode
    print(is_found, startup_progress.observe(data) is not None)
    postgres_lock.DataDirectoryLock(data, data).end_orphaned_backends()
"""


@pytest.mark.parametrize("mode", [0o711, 0o700], ids=["open home", "private home"])
def test_a_server_is_found_watched_and_ended_only_through_its_own_directory(mode):
    account = privileges.Account(uid=54321, gid=54321)
    with tempfile.TemporaryDirectory(dir="/tmp") as home:
        os.chmod(home, mode)
        other, data, program = (Path(home, name) for name in ("other", "data", "postgres"))
        for directory in (other, data):
            directory.mkdir()
            privileges.own(directory, account)
        program.symlink_to(shutil.which("cat"))
        become = privileges.becoming(account, [data / "x"], at_parents_death=signal.SIGKILL)

        def prepare():
            signal.signal(signal.SIGQUIT, signal.SIG_DFL)  # a shell's background jobs ignore it
            become()

        with subprocess.Popen(
            ["postgres: busy"],
            executable=program,
            cwd=data,
            stdin=subprocess.PIPE,
            preexec_fn=prepare,
        ) as server:
            command = [*WITHOUT_PTRACE, sys.executable, "-c", PROGRAM, other, data]
            pids = f"{server.pid}\n" * 2
            output = subprocess.check_output(command, input=pids, text=True, cwd=REPOSITORY)
    assert output.splitlines() == ["False False", "True True"]
    assert server.returncode == -signal.SIGQUIT
