"""The ways to damage one file. Each returns the range of bytes that it hit."""

import mmap
import os
import subprocess

SECTOR, PAGE = 4096, 8192
NAMES = ("noise", "zeros", "truncation", "removal", "eio", "older")


def apply(fault, file, chance, *, older=None, image=None):
    """`older` has an earlier content of the file, and `image` is the btrfs that it lies on."""
    content, before = file.read_bytes(), file.stat()
    # A whole page of zeros passes PostgreSQL's checksums.
    unit = PAGE if fault == "zeros" and "postgresql" in file.parts else SECTOR
    used = [at for at in range(0, len(content), unit) if any(content[at : at + unit])] or [0]
    start = used[-1] if "pg_wal" in file.parts else chance.choice(used)
    hit = range(start, min(start + unit, len(content)))
    if fault == "removal":
        file.unlink()
        return range(len(content))
    if fault == "truncation":
        hit = range(start or len(content) // 2, len(content))
        os.truncate(file, hit.start)
    elif fault == "older":
        hit = range(len(older) if content.startswith(older) else 0, len(content))
        file.write_bytes(older)
    elif fault == "eio":
        _make_unreadable(file, hit, image)
    else:
        _write(file, start, chance.randbytes(len(hit)) if fault == "noise" else bytes(len(hit)))
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    return hit


def _write(file, offset, data):
    with file.open("r+b", buffering=0) as opened:
        os.pwrite(opened.fileno(), data, offset)
        os.fsync(opened.fileno())


def _make_unreadable(file, hit, image):
    """Change a sector below btrfs, whose checksum then fails each read until it is rewritten."""
    marker = os.urandom(len(hit))
    _write(file, hit.start, marker)
    subprocess.run(["sync", "--file-system", file], check=True)
    sector = marker.ljust(SECTOR, b"\0")
    with image.open("r+b") as opened, mmap.mmap(opened.fileno(), 0) as disk:
        at, end = -1, 0
        while at < 0:  # reading the holes would allocate them
            start = os.lseek(opened.fileno(), end, os.SEEK_DATA)
            end = os.lseek(opened.fileno(), start, os.SEEK_HOLE)
            at = disk.find(sector, start, end)
        disk[at] ^= 0xFF
    with file.open("rb") as opened:
        os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
