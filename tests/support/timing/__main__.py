"""Print the wall and CPU time of each test file, as recorded by `pytest --timings`."""

import argparse
from pathlib import Path

from tests.support.timing import table

parser = argparse.ArgumentParser(prog="python -m tests.support.timing", description=__doc__)
parser.add_argument("files", nargs="+", type=Path, help="such as build/timings/main.jsonl")
parser.add_argument("--tests", action="store_true", help="print a row for each test")
arguments = parser.parse_args()
try:
    print(table.render(table.read(arguments.files, str if arguments.tests else table.file_of)))
except FileNotFoundError as error:
    parser.error(f"{error.filename} does not exist")
