"""FUSE mounts for tests: real mergerfs pools, and bindfs that imitates other volumes."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

_PRELUDE = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#define FAIL(number) (errno = (number), -1)
#define NEXT(name) ((__typeof__(&name)) dlsym(RTLD_NEXT, #name))
"""
# The options of bindfs, and the C functions to replace in it.
_IMITATED = {
    "docker-desktop": (
        "",
        """int chmod(const char *p, mode_t m) {
            struct stat s;
            return !stat(p, &s) && S_ISSOCK(s.st_mode) ? FAIL(EINVAL) : NEXT(chmod)(p, m);
        }""",
    ),
    "nfs-locks": (
        "--multithreaded --enable-lock-forwarding",
        """int flock(int fd, int kind) {
            int mode = fcntl(fd, F_GETFL) & O_ACCMODE;
            int refused = mode == O_RDONLY ? LOCK_EX : mode == O_WRONLY ? LOCK_SH : 0;
            return kind & refused ? FAIL(EBADF) : NEXT(flock)(fd, kind);
        }""",
    ),
    "no-hard-links": ("", "int link(const char *a, const char *b) { return FAIL(EPERM); }"),
    "fixed-owner": ("-u 1234 -g 1234 -p a+rwx --chown-deny --chgrp-deny --chmod-deny", ""),
}
KINDS = (*_IMITATED, "mergerfs-mfs", "mergerfs-epmfs", "mergerfs-rand")


def require(*programs: str) -> None:
    """Skip the test unless it runs as root and has these programs."""
    if os.geteuid() or not all(map(shutil.which, programs)):
        pytest.skip(f"needs root and {', '.join(programs)}")


@contextmanager
def mounted(point: Path, *command: str | Path) -> Iterator[Path]:
    """Run a mount command with the new directory `point` as its last argument."""
    point.mkdir()
    done = subprocess.run([*command, point], check=False, capture_output=True, text=True)
    if done.returncode:
        pytest.skip(f"cannot mount: {done.stderr.strip()}")
    try:
        yield point
    finally:
        subprocess.run(["umount", "--lazy", point], check=True)


@contextmanager
def volume_of(kind: str, root: Path) -> Iterator[Path]:
    """An empty volume of a kind such as those of `KINDS`, mounted below `root`."""
    with ExitStack() as stack:
        if kind in _IMITATED:
            command = _bindfs(root / f"{kind}-backing", *_IMITATED[kind])
        else:
            require("mergerfs")
            tmpfs = ("mount", "-t", "tmpfs", "-o", "size=2g,mode=755", "branch")
            branches = [stack.enter_context(mounted(root / f"{kind}-{n}", *tmpfs)) for n in "abc"]
            policy = kind.removeprefix("mergerfs-")
            options = (
                f"allow_other,use_ino,cache.files=off,minfreespace=1M,category.create={policy}"
            )
            command = ["mergerfs", "-o", options, ":".join(map(str, branches))]
        yield stack.enter_context(mounted(root / kind, *command))


def _bindfs(backing: Path, options: str, functions: str) -> list[str]:
    require("bindfs", "gcc")
    backing.mkdir()
    library = backing.with_suffix(".so")
    compiler = ["gcc", "-shared", "-fPIC", "-o", str(library), "-x", "c", "-"]
    subprocess.run(compiler, input=(_PRELUDE + functions).encode(), check=True)
    return ["env", f"LD_PRELOAD={library}", "bindfs", *options.split(), str(backing)]
