"""Measure all rates of docs/performance.md in one run. It needs root, and an idle hour."""

from __future__ import annotations

import argparse
import subprocess
import sys

_RUNS = "--runs 5 --seconds 3"
_DEFAULTS = f"defaults {_RUNS} --conc 1,32 --sizes 4k,16m --file-mib 0"
COMMANDS = {
    "one-disk": _DEFAULTS,
    "four-disks": f"{_DEFAULTS} --drives 4 --peers minio",
    "hard-disk": f"hard_disk {_RUNS}",
    "between-hosts": f"between_hosts {_RUNS} --tls --sizes 4k,16m",
}


def main() -> int:
    """Print each command and its results. Return 1 if any has failed."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.published", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=COMMANDS, default=list(COMMANDS))
    statuses = []
    for name in parser.parse_args().only:
        arguments = f"-m benchmarks.{COMMANDS[name]}"
        print(f"\n# python {arguments}\n", flush=True)
        command = [sys.executable, *arguments.split()]
        statuses.append(subprocess.run(command, check=False).returncode)
    return int(any(statuses))


if __name__ == "__main__":
    sys.exit(main())
