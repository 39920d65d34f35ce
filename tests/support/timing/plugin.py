"""`pytest --timings FILE` records what each test costs, and prints the most expensive files."""

import json
import os
import threading
import time
from collections import Counter, defaultdict

from tests.support.timing import table
from tests.support.timing.cpu import CpuMeter

SHARED = "(shared servers and pytest's controller)"
COLLECTION = "(collection)"
_SAMPLE_EVERY_S = 1.0


class Timings:
    """Runs in xdist's controller, so that its thread disturbs no test."""

    def __init__(self, path):
        path.parent.mkdir(parents=True, exist_ok=True)
        self._path = path
        self._file = path.open("w", buffering=1)
        self._meter = CpuMeter(os.getpid())
        self._lock = threading.Lock()
        self._pending = defaultdict(Counter)
        self._wall_s = Counter()
        self._sampled_at = 0.0
        self._finished = threading.Event()

    def pytest_sessionstart(self):
        threading.Thread(target=self._keep_sampling, daemon=True).start()

    def pytest_runtest_logstart(self):
        if not self._file.tell():
            self._sample()
            self._record(COLLECTION, 0)

    def pytest_runtest_logreport(self, report):
        self._wall_s[report.nodeid] += report.duration
        if report.when != "teardown":
            return
        if time.monotonic() - self._sampled_at > _SAMPLE_EVERY_S / 2:
            self._sample()
        worker = None if report.pid == os.getpid() else report.pid
        self._record(report.nodeid, self._wall_s.pop(report.nodeid), worker)

    def pytest_terminal_summary(self, terminalreporter):
        self._finished.set()
        self._sample()
        self._record(SHARED, 0)
        self._file.close()
        terminalreporter.section(f"most expensive files (all tests are in {self._path})")
        terminalreporter.line(table.render(table.read([self._path]), limit=15))

    def _keep_sampling(self):
        while not self._finished.wait(_SAMPLE_EVERY_S):
            self._sample()

    def _sample(self):
        with self._lock:
            self._sampled_at = time.monotonic()
            for (branch, kind), seconds in self._meter.sample().items():
                self._pending[branch][kind] += seconds

    def _record(self, test, wall_s, worker=None):
        """Charge a test with what its worker has used, or without a worker, with everything."""
        with self._lock:
            branches = [worker] if worker else list(self._pending)
            used = sum((self._pending.pop(one, Counter()) for one in branches), Counter())
        cpu_s = {kind: round(seconds, 2) for kind, seconds in used.items()}
        row = {"test": test, "wall_s": round(wall_s, 3), "cpu_s": cpu_s}
        self._file.write(json.dumps(row) + "\n")
