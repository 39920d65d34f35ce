"""How far the write-ahead log of a PostgreSQL data directory reaches, read from its files."""

from __future__ import annotations

import re
import struct
import subprocess
from contextlib import suppress
from pathlib import Path

from objstore_core.base.io import strict_paths
from objstore_site.embedded import programs

SEGMENT_BYTES = 16 << 20
_PAGE_BYTES = 8192
_CHECKPOINT_BYTES = 120
UNKNOWN = (0, 0)
SEGMENT_NAME = re.compile(r"[0-9A-F]{24}")
# Magic number, flags, timeline and the page's own address.
_PAGE_HEADER = struct.Struct("=HHIQ")
_LSN = r"([0-9A-F]+)/([0-9A-F]+)"
_TIMEOUT_S = 60


def segment_start(name: str) -> tuple[int, int]:
    """The timeline and the first LSN of the segment with this file name."""
    return int(name[:8], 16), (int(name[8:16], 16) << 32) + int(name[16:], 16) * SEGMENT_BYTES


def written_segments(data: Path) -> list[tuple[int, int]]:
    """The starts of the segments that hold WAL, in order, without recycled and empty files."""
    found = []
    for file in strict_paths.glob(data / "pg_wal", "*"):
        if SEGMENT_NAME.fullmatch(file.name):
            with suppress(FileNotFoundError, struct.error), file.open("rb") as segment:
                magic, _, _, address = _PAGE_HEADER.unpack(segment.read(_PAGE_HEADER.size))
                if magic and address == segment_start(file.name)[1]:
                    found.append(segment_start(file.name))
    return sorted(found)


def has_unfinished_record(data: Path, timeline: int, start: int, lsn: int) -> bool:
    """Whether a record begins at `start`, after the last whole one, and is on disk up to `lsn`.

    A server flushes and streams whole pages, so its position can be inside a record.
    """
    if lsn % _PAGE_BYTES:
        return False
    page = lsn - _PAGE_BYTES
    name = f"{timeline:08X}{page >> 32:08X}{(page & 0xFFFFFFFF) // SEGMENT_BYTES:08X}"
    with suppress(FileNotFoundError, struct.error), (data / "pg_wal" / name).open("rb") as segment:
        segment.seek(page % SEGMENT_BYTES)
        content = segment.read(_PAGE_BYTES)
        magic, _, _, address = _PAGE_HEADER.unpack_from(content)
        # The unused part of a page holds zeros.
        return bool(magic and address == page) and any(content[max(start - page, 0) :])
    return False


def checkpoint_end(start: int, segment_bytes: int) -> int:
    """A record that continues on the next page spans its header, which is longer in a new file."""
    end = start + _CHECKPOINT_BYTES
    if start % _PAGE_BYTES + _CHECKPOINT_BYTES <= _PAGE_BYTES:
        return end
    return end + (40 if end % segment_bytes < _PAGE_BYTES else 24)


def position(data: Path) -> tuple[int, int]:
    """The timeline and LSN that a server would reach by replaying all of this directory's WAL.

    The server may be running or stopped. `UNKNOWN` if the directory holds no complete database.
    """
    try:
        if not strict_paths.exists(data / "global" / "pg_control"):
            return UNKNOWN
        binaries = programs.postgresql(int((data / "PG_VERSION").read_text()))
        # The control file lags behind by up to a checkpoint, so it is only a lower bound.
        return max(_controlled_position(binaries, data), last_record_end(binaries, data))
    except OSError, ValueError, RuntimeError, subprocess.TimeoutExpired:
        return UNKNOWN


def end_of_files(data: Path, major: int | None) -> tuple[int, int] | None:
    """Where the WAL ends, whatever the other files hold. None for an unfinished clone."""
    with suppress(OSError, RuntimeError, subprocess.TimeoutExpired):
        if major and not strict_paths.exists(data / "backup_label"):
            binaries = programs.postgresql(major)
            return last_record_end(binaries, data)
    return None


def standby_limits(data: Path) -> dict[str, str]:
    """The settings in the control file, which a standby on this directory must at least have."""
    binaries = programs.postgresql(int((data / "PG_VERSION").read_text()))
    found = re.findall(r"(max_\w+) setting: *(\d+)", _output(binaries / "pg_controldata", data))
    return {name.replace("xact", "transaction"): value for name, value in found if int(value)}


def _controlled_position(binaries: Path, data: Path) -> tuple[int, int]:
    """Raises `ValueError` for a damaged file, whose values pg_controldata prints all the same."""
    # A read may overlap the server's write.
    reads = (_output(binaries / "pg_controldata", data) for _ in range(2))
    text, found = next((one for one in reads if "CRC checksum" not in one), ""), [UNKNOWN]
    if "Latest checkpoint" not in text:
        raise ValueError("The control file is damaged.")
    for timeline_label, lsn_label in (
        ("Latest checkpoint's TimeLineID", "Latest checkpoint location"),
        ("Min recovery ending loc's timeline", "Minimum recovery ending location"),
    ):
        timeline = re.search(rf"{timeline_label}: *(\d+)", text)
        lsn = re.search(rf"{lsn_label}: *{_LSN}", text)
        if timeline and lsn:
            found.append((int(timeline[1]), _parse(lsn)))
    return max(found)


def last_record_end(binaries: Path, data: Path) -> tuple[int, int]:
    """Assumes the default segment size. `UNKNOWN` before PostgreSQL 15."""
    # The last segments may hold only the rest of a record that began in an earlier one.
    segments = written_segments(data)
    for timeline, start in reversed(segments):
        last = max(lsn for other, lsn in segments if other == timeline)
        text = _output(
            binaries / "pg_waldump",
            "--stats",
            f"--path={data / 'pg_wal'}",
            f"--timeline={timeline}",
            f"--start={_format(start)}",
            f"--end={_format(last + SEGMENT_BYTES)}",
        )
        if end := re.search(rf"WAL statistics between \S+ and {_LSN}", text):
            return timeline, _parse(end)
    return UNKNOWN


def _output(*command: str | Path) -> str:
    """The exit code is ignored, because pg_waldump reports the end of the WAL as an error."""
    return subprocess.run(
        command,
        check=False,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        errors="replace",
        env={"LC_ALL": "C"},
        timeout=_TIMEOUT_S,
    ).stdout


def _parse(lsn: re.Match[str]) -> int:
    return (int(lsn[1], 16) << 32) + int(lsn[2], 16)


def _format(lsn: int) -> str:
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"
