"""What `os` may lack does the same without it."""

from __future__ import annotations

import ctypes
import os
import socket
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from objstore_api.s3.http import unsent
from objstore_core.base.io import keepalive, linux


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


@pytest.fixture(params=["wrappers", "no-wrappers"])
def any_libc(request, monkeypatch):
    if request.param == "no-wrappers":
        bare = SimpleNamespace(syscall=ctypes.CDLL(None, use_errno=True).syscall)
        monkeypatch.setattr(ctypes, "CDLL", lambda *args, **kwargs: bare)


def test_a_file_in_memory_is_made_without_the_call_of_os(monkeypatch, any_libc) -> None:
    monkeypatch.delattr(os, "memfd_create", raising=False)

    fd = linux.memory_file("a test's")

    os.write(fd, b"kept")
    assert os.pread(fd, 9, 0) == b"kept"
    assert not os.get_inheritable(fd)
    os.close(fd)


def test_directories_are_exchanged(tmp_path, any_libc):
    (tmp_path / "one/inner").mkdir(parents=True)
    (tmp_path / "other").mkdir()

    linux.exchange(tmp_path / "one", tmp_path / "other")

    assert list(tmp_path.glob("*/*")) == [tmp_path / "other/inner"]
    with pytest.raises(FileNotFoundError, match="absent"):
        linux.exchange(tmp_path / "one", tmp_path / "absent")


def test_a_missing_preadv2_is_an_os_error(monkeypatch):
    monkeypatch.setattr(linux, "_libc", object())
    linux._preadv2.cache_clear()

    with pytest.raises(OSError, match="no preadv2"):
        linux._by_libc(-1, bytearray(1), 0)


def test_unsent_bytes_are_limited_without_pythons_constant(monkeypatch):
    monkeypatch.delattr(socket, "TCP_NOTSENT_LOWAT", raising=False)
    with socket.socket() as sock:
        unsent.limit(Mock(get_extra_info=lambda name: sock), 12345)

        assert sock.getsockopt(socket.IPPROTO_TCP, 25) == 12345


def test_a_refused_tcp_option_is_ignored():
    with socket.socket(socket.AF_UNIX) as sock:  # it refuses every TCP option
        keepalive.probe_when_idle(sock)

        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
