"""The table of test costs counts every process, and the recorded order stays usable."""

import os
import signal
import subprocess
import sys

from tests.support import scheduling
from tests.support.repository import REPOSITORY
from tests.support.timing.cpu import CpuMeter

# A child works and is waited for. Another works only after it has become an orphan.
FAMILY = """
import os, time
def work():
    while time.process_time() < 0.3:
        pass
def pause():
    print(flush=True)
    os.read(0, 1)
if not os.fork():
    work(), pause(), os._exit(0)
os.wait()
if not os.fork():
    parent = os.getpid()
    if not os.fork():
        while os.getppid() == parent:
            time.sleep(0.01)
        work(), pause()
    pause(), os._exit(0)
time.sleep(300)
"""


def test_cpu_time_is_counted_once_for_ended_children_and_for_orphans():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    command = [sys.executable, "-S", "-c", FAMILY]
    with subprocess.Popen(command, **pipes, start_new_session=True) as root:
        meter, used = CpuMeter(root.pid), []
        try:
            for _ in range(3):
                root.stdout.readline()
                used.append(meter.sample().total())
                root.stdin.write(b"x")
        finally:
            os.killpg(root.pid, signal.SIGKILL)

    assert [seconds > 0.25 for seconds in used] == [True, False, True]


def test_every_recorded_duration_belongs_to_existing_tests():
    assert [unit for unit in scheduling.durations() if not (REPOSITORY / unit).exists()] == []


def test_the_longest_start_first_and_the_exclusive_test_last(monkeypatch):
    shared = scheduling.SHARING_A_STORE[0]
    recorded = {scheduling.ALONE: 300, shared: 90, "long.py": 20}
    monkeypatch.setattr(scheduling, "durations", lambda: recorded)
    files = [scheduling.ALONE, "z.py", f"{shared}/b.py", "long.py", "a.py", f"{shared}/a.py"]

    ordered = sorted(files, key=lambda file: scheduling.rank(f"{file}::test[a/b]"))

    assert ordered == [files[2], files[5], "long.py", "z.py", "a.py", scheduling.ALONE]
