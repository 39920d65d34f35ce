"""Two cells of b1a71524 are upgraded one after the other, and work together in between."""

import pytest

from tests.support.cells import (
    history,
    joined_cells,
    move,
    protected,
    put,
    read,
    wait_for_standby,
    wait_until_connected,
)
from tests.support.releases import check_out, run_from
from tests.support.repository import REPOSITORY

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]


def upgrade(cell):
    cell.store.stop()
    run_from(cell.store, REPOSITORY)
    cell.start()


@pytest.mark.extended
@pytest.mark.parametrize("first", ["west", "east"])
def test_standbys_moves_and_failovers_work_between_the_releases(tmp_path, first):
    """East holds the directory."""
    check_out("b1a71524", tmp_path)

    def as_released(store):
        del store._settings["OBJSTORE_NAMESPACE_LEASE_ADDRESS"]
        del store._settings["OBJSTORE_SFTP_PORT"]
        run_from(store, tmp_path)

    with joined_cells(before_start=as_released) as (east, west):
        new, old = (west, east) if first == "west" else (east, west)
        pairs = {protected(new, old): (new, old), protected(old, new): (old, new)}
        erased = {bucket: put(east, bucket, "erased") for bucket in pairs}
        moving = old.bucket()
        put(old, moving, "k")

        upgrade(new)
        wait_until_connected(east, west)
        for bucket, (home, standby) in pairs.items():
            put(standby, bucket, "k")
            home.s3.delete_object(Bucket=bucket, Key="erased", VersionId=erased[bucket])
            wait_for_standby(bucket, home, standby)
        move(moving, old, new)
        move(moving, new, old)
        new.rest("POST", "namespace/rotate-secret", 501 if old is east else 503)
        before = {bucket: history(east.patient, bucket) for bucket in pairs}
        assert new.store.manage_json("namespace", "failover", old.name)["buckets"] == 1
        for bucket in pairs:
            wait_for_standby(bucket, new, old)
        assert old.store.manage_json("namespace", "failover", new.name)["buckets"] == 2
        for bucket in pairs:
            wait_for_standby(bucket, old, new)

        upgrade(old)
        wait_until_connected(east, west)
        old.rest("POST", "namespace/rotate-secret")
        assert {bucket: history(west.patient, bucket) for bucket in pairs} == before
        assert read(new.patient, moving, "k") == b"data"
        for cell in (east, west):
            cell.wait(lambda cell=cell: not cell.problems(), "a clean status")
