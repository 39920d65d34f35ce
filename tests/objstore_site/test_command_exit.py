"""A command ends cleanly, whatever its loop thread is still waiting for."""

import subprocess
import sys

from tests.support.repository import REPOSITORY

# The C library's exit handlers run once the interpreter is gone. Here they give the loop something
# to read, and wait for a child process so that its thread gets a turn.
WAKE_AT_EXIT = """
import asyncio, ctypes, os, sys
from objstore_core.base.io import bridge
from objstore_site import manage

async def listen():
    asyncio.get_running_loop().add_reader(reading, os.read, reading, 1)

reading, writing = os.pipe()
os.set_inheritable(writing, True)
bridge.run(listen())
libc = ctypes.CDLL(None)
libc.strdup.restype = ctypes.c_void_p
script = libc.strdup(f"echo >/dev/fd/{writing}; {sys.executable} -c pass".encode())
libc.__cxa_atexit(libc.system, ctypes.c_void_p(script), None)
sys.argv = ["objstore", "--version"]
manage.main()
"""


def test_a_loop_that_wakes_during_the_exit_does_not_crash_the_command():
    command = [sys.executable, "-c", WAKE_AT_EXIT]

    done = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True)

    assert (done.returncode, done.stderr) == (0, "")
