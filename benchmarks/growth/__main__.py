"""`python -m benchmarks.growth`: the cost of routine work at several sizes of a store.

Prints CPU-seconds (with those of PostgreSQL and the nodes), database pages and peak memory, which
depend less on other load than wall time does. It needs about 4 GB of disk per million versions.
"""

from __future__ import annotations

import argparse
import multiprocessing
import os
import shutil
import tempfile
from contextlib import ExitStack
from pathlib import Path

import django

from benchmarks.growth.store import FilledStore
from benchmarks.s3 import table_row
from objstore_core.base import config

STEPS = ("routine", "backup", "snapshot", "checks", "rebuild")
_COLUMNS = ["work", "versions", "CPU-seconds", "pages", "Python MiB", "PostgreSQL MiB"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--versions", type=int, nargs="+", default=[1_000_000, 10_000_000])
    parser.add_argument(
        "--steps", nargs="+", choices=STEPS, default=STEPS, help="in this order, also across runs"
    )
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep and reuse the stores here")
    parser.add_argument("--profile", action="store_true", help="print the slowest statements")
    options = parser.parse_args()
    if min(options.versions) < 1000:
        parser.error("--versions must be at least 1000")
    print(table_row(_COLUMNS), table_row(["---"] * len(_COLUMNS)), sep="\n", flush=True)
    for versions in options.versions:
        with ExitStack() as stack:
            if (parent := options.keep) is None:
                parent = Path(tempfile.mkdtemp(prefix="objstore-growth-"))
                stack.callback(shutil.rmtree, parent)
                parent.chmod(0o755)  # under root, PostgreSQL runs as another user
            store = FilledStore(parent.absolute() / str(versions))
            store.fill(versions)
            for step in options.steps:
                with store.running(with_nodes=step != "rebuild"):
                    process = multiprocessing.get_context("fork").Process(
                        target=_run, args=(store, step, versions, options.profile)
                    )
                    process.start()
                    process.join()
                if process.exitcode:
                    raise SystemExit(f"The step {step} failed.")


def _run(store: FilledStore, step: str, versions: int, profile: bool) -> None:
    os.environ["DJANGO_SETTINGS_MODULE"] = "objstore_site.settings"
    config.install(config.Config.from_env(store.environment()))
    django.setup()
    from benchmarks.growth import steps

    for name, cost in getattr(steps, step)(versions):
        memory = [str(size >> 20) for size in (cost.python_bytes, cost.postgres_bytes)]
        cells = [name, f"{versions:,}", f"{cost.cpu_s:.3f}", f"{cost.pages:,}", *memory]
        print(table_row(cells), flush=True)
        for pages, seconds, text in cost.statements if profile else ():
            print(f"    {seconds:9.3f} s {pages:12,} pages  {text}", flush=True)


if __name__ == "__main__":
    main()
