"""What `os` may lack does the same without it."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from objstore_core.base.io import linux


@pytest.fixture
def fd(tmp_path: Path) -> int:
    (tmp_path / "file").write_bytes(b"0123456789")
    return os.open(tmp_path / "file", os.O_RDONLY)


@pytest.mark.parametrize("length", [0, 4, 20])
def test_cached_bytes_are_read_without_the_call_of_os(fd: int, length: int) -> None:
    place = bytearray(length)

    count = linux._by_libc(fd, memoryview(place), 3)

    assert bytes(place[:count]) == b"3456789"[:length]
    os.close(fd)


def test_a_refusal_is_an_error_of_the_system(fd: int) -> None:
    os.close(fd)

    with pytest.raises(OSError, match="Bad file descriptor"):
        linux._by_libc(fd, bytearray(1), 0)


def test_a_file_in_memory_is_made_without_the_call_of_os(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(os, "memfd_create", raising=False)

    fd = linux.memory_file("a test's")

    os.write(fd, b"kept")
    assert os.pread(fd, 9, 0) == b"kept"
    assert not os.get_inheritable(fd)
    os.close(fd)
