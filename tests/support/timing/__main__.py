"""Print the wall and CPU time of each test file, as recorded by `pytest --timings`."""

import argparse
import signal
from pathlib import Path

from tests.support import scheduling
from tests.support.timing import table

LONG_S = 15

parser = argparse.ArgumentParser(prog="python -m tests.support.timing", description=__doc__)
parser.add_argument("files", nargs="+", type=Path, help="such as build/timings/test.jsonl")
parser.add_argument("--tests", action="store_true", help="print a row for each test")
parser.add_argument("--order", action="store_true", help="print a new tests/durations.txt")
arguments = parser.parse_args()
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
if missing := [str(file) for file in arguments.files if not file.is_file()]:
    parser.error(f"no such file: {', '.join(missing)}")
if arguments.order:
    print("# Seconds of each long test file, which start in this order; see docs/testing.md.")
    costs = table.read(arguments.files, scheduling.unit_of)
    for unit, cost in sorted(costs.items(), key=lambda pair: -pair[1].wall_s):
        if cost.wall_s >= LONG_S:
            print(round(cost.wall_s), unit)
else:
    print(table.render(table.read(arguments.files, str if arguments.tests else table.file_of)))
