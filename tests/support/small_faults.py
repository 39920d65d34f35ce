"""Damages a small file without a special file system."""

import errno
import os
from pathlib import Path

GOLDEN = Path(__file__).parents[1] / "golden"
FAULTS = ("empty", "zeros", "noise", "truncation", "removal", "eio")


def damage(file, fault, monkeypatch):
    """A read error lasts until another file takes the name."""
    content = file.read_bytes()
    if fault == "removal":
        file.unlink()
    elif fault == "eio":
        os.utime(file, (1, 1))
        real = Path.open

        def failing(path, *arguments, **options):
            if path == file and path.stat().st_mtime == 1:
                raise OSError(errno.EIO, os.strerror(errno.EIO))
            return real(path, *arguments, **options)

        monkeypatch.setattr(Path, "open", failing)
    else:
        bad = {"empty": b"", "zeros": bytes(len(content)), "noise": b"\x9f\xc3{" * 20}
        file.write_bytes(bad.get(fault, content[: len(content) // 2]))


def fail_lookups(monkeypatch, broken, code=errno.EIO):
    """Make `stat` and `scandir` fail for this path and below it, as a bad inode does."""

    def failing(real):
        def call(path=".", *arguments, **options):
            if not isinstance(path, int) and Path(os.fsdecode(path)).is_relative_to(broken):
                raise OSError(code, os.strerror(code), path)
            return real(path, *arguments, **options)

        return call

    for name in ("stat", "lstat", "scandir"):
        monkeypatch.setattr(os, name, failing(getattr(os, name)))
