"""Whole stores on MinIO's drives: the switch, the way back, a rebuild and the conversion."""

import random
import shutil
from contextlib import ExitStack

import pytest

from tests.manual.examples import examples
from tests.support import volumes
from tests.support.directories import store_directory
from tests.support.local_store import wait_for
from tests.support.minio_history import switched, writer
from tests.support.minio_history.served import served
from tests.support.minio_history.server import RELEASES, running
from tests.support.minio_history.switched import assert_same_objects, minio_files, switched_store


@pytest.fixture
def root():
    with store_directory() as directory:
        yield directory


def rebuild(store):
    store.stop()
    shutil.rmtree(store.home / "postgresql")
    store.start()


def convert_with_kills(store, *points):
    fired = store.home / "failpoints.fired"
    for point in points:
        fired.unlink(missing_ok=True)
        (store.home / "failpoints").write_text(point)
        if not store.has_runner():
            store.start()
            store.sql(
                "UPDATE job SET lease_until = now() WHERE family = 'convert' AND state = 'leased'"
            )
        store.manage("volume", "convert", "--yes")
        wait_for(fired.exists, point, within_s=240, tail=store.log_tail)
        store.kill_everything()
    (store.home / "failpoints").unlink()
    store.start()
    store.wait_for_conversion()


def left_by_conversion(drives):
    return {str(path.relative_to(one)) for one in drives for path in one.glob("[!.]*/**/*")}


def test_the_committed_history_is_served_rebuilt_and_converted(root):
    drives, expected = switched.unpack_golden(root)
    before = minio_files(drives)
    with switched_store(drives) as store:
        output, [example] = store.output_of(), examples("how-to/minio-volume.md")
        assert "plain/sse-c" in output
        assert set(example.output.splitlines()) <= set(output.splitlines())
        assert "95 versions" in store.output_of("--dry-run", "--accept-unreadable=1", code=0)
        assert not list(root.glob("*/.objstore"))
        store.output_of("--accept-unreadable=1", OBJSTORE_FAILPOINTS="switch.saved=kill@3")
        store.start("--accept-unreadable=1")
        assert store.problems() == {"minio-unconverted", "minio-unreadable"}
        store.s3.delete_object(Bucket="plain", Key="blocks")
        del expected["plain/blocks"]
        rebuild(store)
        assert_same_objects(store.s3, expected)
        assert switched.access(store.endpoint.url) == [[200, 200, 403, 403], [200, 403, 403, 403]]
        assert "ends the way back" in store.command("volume", "convert").stderr
        assert minio_files(drives) == before

        convert_with_kills(store, "convert.unlinked=kill@42")

        assert left_by_conversion(drives) == {"plain/sse-c", "plain/sse-c/xl.meta"}
        assert_same_objects(store.s3, expected)
        assert store.problems() == {"minio-unreadable"}
        store.manage("cluster", "verify")
        store.assert_no_alarm()


@pytest.mark.extended
@pytest.mark.parametrize("pool", ["d1", "d{1...4}"])
@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.timeout(900)
def test_a_history_of_a_real_release_stays_the_same(root, release, pool):
    with running(release, root, pool) as minio:
        writer.History(minio, release, seed=release + pool).write()
        expected, settings = served(minio.s3), switched.settings_and_access(minio)
    drives = sorted(root.glob("d?"))
    switched.let_time_pass(drives)
    before = minio_files(drives)

    def check(endpoint):
        assert_same_objects(endpoint.s3, expected)
        assert switched.settings_and_access(endpoint) == settings

    with switched_store(drives) as store:
        store.start()
        check(store.endpoint)
        store.s3.put_object(Bucket="plain", Key="new", Body=b"new")
        store.stop()
        assert minio_files(drives) == before
        with running(release, root, pool) as minio:
            check(minio)
        switched.let_time_pass(drives)
        rebuild(store)
        assert "has changed nothing" in store.log.read_text()
        assert store.s3.get_object(Bucket="plain", Key="new")["Body"].read() == b"new"
        store.s3.delete_object(Bucket="plain", Key="new")
        check(store.endpoint)

        convert_with_kills(
            store, "convert.copied=kill", "convert.unlinked=kill@9", "convert.unlinked=kill@50"
        )

        assert left_by_conversion(drives) == set()
        rebuild(store)
        check(store.endpoint)
        assert store.problems() == set()


@pytest.mark.extended
def test_what_minio_does_meanwhile_is_noticed(root):
    drives = [root / "d1"]

    def keys():
        return [one["Key"] for one in store.s3.list_objects(Bucket="data")["Contents"]]

    def write_with_minio(key):
        with running(RELEASES[-1], root, "d1") as minio:
            minio.s3.put_object(Bucket="data", Key=key, Body=b"x")
        switched.let_time_pass(drives)

    with switched_store(drives) as store:
        with running(RELEASES[-1], root, "d1") as minio:
            minio.s3.create_bucket(Bucket="data")
            assert "MinIO is still running" in store.output_of()
        write_with_minio("first")
        store.start()
        write_with_minio("second")
        assert "minio-running" in store.problems()
        assert store.command("volume", "convert", "--yes").returncode == 1
        store.stop()
        assert "MinIO has written" in store.output_of()
        store.start("--minio-changes=use")
        assert keys() == ["first", "second"]
        assert len(list(root.glob("d1/.objstore-before-*/postgresql"))) == 1
        store.stop()
        write_with_minio("third")
        store.start("--minio-changes=ignore")
        store.manage("volume", "convert", "--yes")
        store.wait_for_conversion()
        assert keys() == ["first", "second"]
        assert left_by_conversion(drives) == {"data/third", "data/third/xl.meta"}
        store.stop()
        assert "MINIO_KMS_SECRET_KEY" in store.output_of(MINIO_KMS_SECRET_KEY="")


@pytest.mark.extended
@pytest.mark.parametrize(("count", "size"), [(1, "3g"), (4, "1g")])
@pytest.mark.timeout(900)
def test_a_volume_that_is_nine_tenths_full_is_converted(root, count, size):
    volumes.require("mount")
    generator, bodies = random.Random(count), {}
    noise = generator.randbytes(13 << 20)
    with ExitStack() as stack:
        tmpfs = ("mount", "-t", "tmpfs", "-o", f"size={size},mode=755", "disk")
        drives = [
            stack.enter_context(volumes.mounted(root / f"d{n + 1}", *tmpfs)) for n in range(count)
        ]
        with running(RELEASES[-1], root, *drives) as minio:
            minio.s3.create_bucket(Bucket="data")
            while (usage := shutil.disk_usage(drives[0])).used < 0.9 * usage.total:
                start, length = len(bodies), generator.choice((3000, 200_000, 2 << 20, 12 << 20))
                bodies[str(start)] = slice(start, start + length)
                minio.s3.put_object(Bucket="data", Key=str(start), Body=noise[bodies[str(start)]])
        switched.let_time_pass(drives)
        store = stack.enter_context(switched_store(drives, {}))
        if count > 1:  # such small disks have no room for a database
            store.home = root / "home"
        store.start(*[f"--home={store.home}"][: count - 1])
        store.manage("volume", "convert", "--yes")
        store.wait_for_conversion()

        assert left_by_conversion(drives) == set()
        for key, part in bodies.items():
            is_same = store.s3.get_object(Bucket="data", Key=key)["Body"].read() == noise[part]
            assert is_same, key
