"""Runs parts of the damage sweep. It needs root, btrfs-progs and a mount namespace of its own."""

import argparse
import gc
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections import Counter
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.damage import plan, spare_database
from tests.damage.faults import NAMES
from tests.damage.subject import Cell, Subject
from tests.support.accident_host import shell
from tests.support.local_store import wait_for


class Images:
    """Each cell gets a copy of a file system, so that its files keep their inodes and times."""

    def __init__(self, work):
        self._work, self._subjects, self._possible = work, {}, {}

    def possible(self, *shape):
        if shape not in self._subjects:
            self._build(shape)
        return self._possible[shape]

    @contextmanager
    def fresh(self, *shape):
        self.possible(*shape)
        subject = self._subjects[shape]
        shell("cp", "--sparse=always", subject.image.with_name("template"), subject.image)
        with _mounted(subject):
            yield subject
        subject.image.unlink()

    def _build(self, shape):
        work = self._work / str(len(self._subjects))
        (work / "root").mkdir(parents=True)
        subject = Subject(work / "root", work, disks=shape[0], is_compressed=shape[1])
        subject.image = work / "image"
        shell("truncate", "--size=4G", subject.image)
        shell("mkfs.btrfs", "--quiet", "--metadata=single", subject.image)
        with _mounted(subject):
            subject.fill()
            pairs = ((kind, fault) for kind in subject.files for fault in NAMES)
            self._possible[shape] = [pair for pair in pairs if subject.candidates(*pair)]
            shell("sync", "--file-system", subject.root)
            shell("fstrim", subject.root)
        subject.image.rename(work / "template")
        self._subjects[shape] = subject


@contextmanager
def _mounted(subject):
    shell("mount", "-o", "loop,max_inline=0", subject.image, subject.root)
    try:
        yield
    finally:
        subject.store.discard()
        gc.collect()  # a rebuild's directories hold their drives open
        unmount = ["umount", "--quiet", subject.root]
        wait_for(lambda: not subprocess.run(unmount, check=False).returncode, "the unmount")


def run(cell, images, spare_url, options):
    with images.fresh(cell.disks, cell.is_compressed) as subject:
        try:
            outcome = subject.try_cell(cell, options.seed)
            if outcome and "postgresql" in subject.file.parts:
                spare_database.check_rebuild(subject.store, spare_url)
            elif outcome:
                subject.lose_database()
        except Exception:
            kept = options.logs / re.sub(r"\W+", "-", str(cell))
            kept.mkdir(parents=True, exist_ok=True)
            subprocess.run(["cp", "-r", subject.store.home / "logs", kept], check=False)
            shutil.copy(subject.store.log, kept / "output")
            (kept / "error").write_text(f"{subject.file}\n{traceback.format_exc()}")
            return "FAILED"
    return outcome or "no such file"


def parse_cell(text):
    kind, fault, disks, state, form = text.rsplit(" ", 4)
    return Cell(kind, fault, int(disks), state == "running", form == "compressed")


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    parser = argparse.ArgumentParser(prog="make damage-sweep", description=__doc__)
    parser.add_argument("--part", nargs="+", choices=plan.PARTS, default=plan.PARTS)
    parser.add_argument("--match", default="", help="only the cells that match this expression")
    parser.add_argument("--cell", nargs="+", type=parse_cell, help="cells as a run prints them")
    parser.add_argument("--slice", type=plan.parse_slice, default="1/1", help="K/N of each part")
    parser.add_argument("--seed", type=int, default=0, help="chooses the files and the sectors")
    parser.add_argument("--logs", type=Path, default=Path("build/damage"), help="for failed cells")
    options, outcomes = parser.parse_args(), Counter()
    with tempfile.TemporaryDirectory(prefix="sweep-") as work, ExitStack() as stack:
        Path(work).chmod(0o755)
        spare_url = stack.enter_context(spare_database.running(Path(work)))
        images = Images(Path(work))
        cells = options.cell or [
            cell
            for part in options.part
            for cell in plan.cells(part, images.possible, options.slice)
        ]
        cells = [cell for cell in cells if re.search(options.match, str(cell))]
        for number, cell in enumerate(cells, 1):
            began, outcome = time.monotonic(), run(cell, images, spare_url, options)
            outcomes[outcome] += 1
            took_s = time.monotonic() - began
            print(f"{number}/{len(cells)} {cell}: {outcome} ({took_s:.0f} s)", flush=True)
    print(dict(outcomes))
    return int(not cells or "FAILED" in outcomes)


if __name__ == "__main__":
    sys.exit(main())
