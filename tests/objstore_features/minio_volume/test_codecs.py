"""The C functions equal their references, and bad input gives a named error."""

import os
import subprocess
import sys
import sysconfig

import pytest

from objstore_core.base import native
from objstore_features.minio_volume import highwayhash, records, reed_solomon, s2
from objstore_features.minio_volume.errors import Unreadable
from tests.support.minio_history import fuzz
from tests.support.repository import REPOSITORY


def test_the_hash_has_its_known_value():
    expected = bytes.fromhex("7ca89f8fe6fe306d589992f0526c4b36c4684f43f7c7383da2ed0bc599b7595f")

    assert highwayhash.digest(b"hello") == expected
    assert highwayhash.reference(highwayhash.KEY, b"hello") == expected


@pytest.mark.skipif(not hasattr(native.extension, "s2_decode"), reason="NOT TESTED: run make venv")
def test_the_extension_equals_the_references():
    fuzz.hashes(200)
    fuzz.blocks(500)


@pytest.mark.parametrize("decode", [s2.decode, s2.reference])
def test_a_block_cannot_exceed_the_limit(decode):
    def run_of(size):
        return decode(b"\0a\1\1\x1d\0" + (size - 65_545).to_bytes(3, "little"), size)

    assert run_of(s2.MAX_BLOCK_BYTES).count(b"a") == s2.MAX_BLOCK_BYTES
    assert run_of(s2.MAX_BLOCK_BYTES + 1) is None


@pytest.mark.parametrize(
    ("stream", "message"),
    [
        (b"\1\5\0\0crc!a", "checksum"),
        (b"\1\5\0\0crc!", "ends too early"),
        (b"\2\0\0\0", "unknown type"),
        (b"\0\x08\0\0crc!\xff\xff\xff\x7f", "too large"),
    ],
)
def test_a_bad_stream_gives_no_bytes(stream, message):
    with pytest.raises(Unreadable, match=message):
        next(s2.read(lambda start, end: iter([stream]), len(stream), b"", 0, 1))


def test_the_first_parity_row_of_four_data_shards():
    identity = {row: bytes(row == column for column in range(4)) for row in range(4)}

    assert list(reed_solomon.recover(identity, 4)) == [27, 28, 18, 20]


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("/data{1...4}", False),
        ("http://a:9000/data{1...4}", False),
        ("http://a{1...4}/data", True),
        ("https://a/data https://b/data", True),
    ],
)
def test_hosts_are_counted_from_the_command_line(arguments, expected):
    assert records.has_several_hosts(arguments) is expected


def test_mutated_metadata_gives_only_named_errors(golden):
    assert fuzz.records(golden, 2000).keys() >= {"parsed", "damaged", "unknown-format"}


@pytest.mark.extended
def test_fuzzing_under_sanitizers(golden, tmp_path):
    library, sources = tmp_path / "_native.so", REPOSITORY.glob("objstore_core/base/c/*.c")
    flags = ["-O0", "-shared", "-fPIC", "-fsanitize=address,undefined", "-fno-sanitize-recover"]
    include = sysconfig.get_path("include")
    subprocess.run(["gcc", *flags, "-I", include, *sources, "-o", library], check=True)
    runtime = subprocess.check_output(["gcc", "-print-file-name=libasan.so"], text=True).strip()
    # Python's own allocator would hide an overflow of a small object.
    variables = {"LD_PRELOAD": runtime, "PYTHONMALLOC": "malloc"}
    variables["ASAN_OPTIONS"] = "detect_leaks=0:malloc_context_size=0:quarantine_size_mb=4"

    command = [sys.executable, "-m", fuzz.__name__, library, golden, "10000"]
    result = subprocess.run(command, cwd=REPOSITORY, env=os.environ | variables, check=False)

    assert result.returncode == 0
