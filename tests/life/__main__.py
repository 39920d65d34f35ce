"""Takes one store from MinIO's volume to three hosts, with accidents in a seeded order."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
import time
import traceback
from contextlib import ExitStack
from pathlib import Path

from tests.life import plan
from tests.life.steps import ADDRESSES, Life
from tests.support.accident_host import shell


def live(options, cleanup):
    root = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="life-")))
    root.chmod(0o755)
    names = ADDRESSES | {"localhost": "127.0.0.1"}
    (root / "hosts").write_text("".join(f"{ip} {name}\n" for name, ip in names.items()))
    shell("mount", "--bind", root / "hosts", "/etc/hosts")
    cleanup.callback(shell, "umount", "--lazy", "/etc/hosts")
    shell("ip", "link", "set", "lo", "up")
    drives = options.drives or plan.minio_drives(options.seed)
    steps = options.steps or plan.order(options.seed, drives)
    print(f"--seed {options.seed} --drives {drives} --steps {' '.join(steps)}", flush=True)
    shutil.rmtree(logs := Path(f"build/life/{options.seed}"), ignore_errors=True)
    life, began = Life(root, logs, cleanup, options.seed, drives), time.monotonic()
    for step in ("switch", *steps, "end"):
        print(f"{step} at {time.monotonic() - began:.0f} s", flush=True)
        life.take(step)
    print(f"passed in {time.monotonic() - began:.0f} s, with {life.model.acknowledged} writes")


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    parser = argparse.ArgumentParser(prog="make life-campaign", description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--drives", type=int, choices=(1, 2, 4), help="of MinIO")
    parser.add_argument("--steps", nargs="+", choices=plan.STEPS, help="instead of the seed's")
    parser.add_argument("--pause", action="store_true", help="keep a failed store running")
    options = parser.parse_args()
    with ExitStack() as cleanup:
        try:
            live(options, cleanup)
        except Exception:
            traceback.print_exc()
            if options.pause:
                print(f"Paused. Look with `nsenter -m -n -t {os.getpid()}`.", flush=True)
                signal.pause()
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
