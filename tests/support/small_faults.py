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
