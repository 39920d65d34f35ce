"""A real store is copied under a hold, and its objects are overwritten in the middle of that."""

import subprocess

import pytest

from tests.support.accident_host import Server
from tests.support.directories import store_directory
from tests.support.local_store import wait_for

pytestmark = [pytest.mark.extended, pytest.mark.timeout(900)]

SIZES = {"small": 1000, "medium": 300_000, "large": 3 << 20}


def test_a_key_has_its_last_copied_content_whichever_was_copied_first():
    with store_directory() as root:
        store = Server([root / "data"], root / "output", {})

        def write(content):
            for key, size in SIZES.items():
                store.s3.put_object(Bucket="kept", Key=key, Body=content * size)

        def copy(name, *excluded):
            options = [f"--exclude={one}" for one in ("/run", *excluded)]
            status = subprocess.call(["rsync", "-aS", *options, f"{store.home}/", root / name])
            assert status in (0, 24)

        try:
            assert store.start()
            store.s3.create_bucket(Bucket="kept")
            write(b"1")
            hold = store.manage("backup", "hold", "--for", "1h").strip()
            write(b"2")
            copy("late-database", "/postgresql")
            copy("late-journal", "journal")
            write(b"3")
            store.manage("flush_journal")
            copy("late-database", "/drives")
            copy("late-journal", "/postgresql", "shards")
            store.manage("backup", "release", hold)
        finally:
            store.stop()

        for name in ("late-database", "late-journal"):
            check(Server([root / name], root / f"{name}.log", {}))


def check(copied):
    try:
        assert copied.start()
        assert "lacks the data of 3 writes" in copied.output, copied.output
        for key, size in SIZES.items():
            assert copied.s3.get_object(Bucket="kept", Key=key)["Body"].read() == b"2" * size
        wait_for(
            lambda: not copied.command("status").returncode,
            "a status without losses",
            within_s=90,
            tail=lambda: copied.output + copied.command("status").stdout,
        )
        copied.manage("cluster", "verify")
    finally:
        copied.stop()
