"""The reader finds on the drives what four real releases of MinIO served from them."""

import shutil

import pytest

from objstore_features.minio_volume.errors import Reason, Refusal, VolumeRefused
from objstore_features.minio_volume.keys import Hidden
from objstore_features.minio_volume.volume import open_volume
from tests.support.minio_history import comparison, writer
from tests.support.minio_history.served import served
from tests.support.minio_history.server import RELEASES, VARIABLES, running

pytestmark = pytest.mark.extended
OLDEST_AND_NEWEST = (RELEASES[0], RELEASES[-1])


def check_history(home, release, drives, tiny=False, **variables):
    with running(release, home, drives, tls=True, **variables) as minio:
        writer.History(minio, release, seed=release + drives, tiny=tiny).write()
        expected = served(minio.s3)
    paths = sorted(home.glob("d?"))
    for present in filter(None, (paths, paths[1:])):
        with open_volume(present, VARIABLES) as volume:
            comparison.assert_same_versions(volume, expected)
            comparison.assert_settings_and_identities(volume)


@pytest.mark.parametrize("drives", ["d1", "d{1...4}"])
@pytest.mark.parametrize("release", RELEASES)
def test_a_history_reads_as_it_was_served(tmp_path, release, drives):
    check_history(tmp_path, release, drives)


@pytest.mark.parametrize("release", OLDEST_AND_NEWEST)
def test_a_history_from_a_processor_without_aes_instructions(tmp_path, release):
    check_history(tmp_path, release, "d1", tiny=True, GODEBUG="cpu.aes=off")


@pytest.mark.parametrize("release", OLDEST_AND_NEWEST)
def test_tiered_versions_and_pending_deletes_are_named(tmp_path, release):
    with running(release, tmp_path, "drive") as minio:
        with running(release, tmp_path, "remote") as remote:
            writer.write_tiered(minio, remote)
            purged = writer.write_replicated(minio, remote)
        minio.s3.delete_object(Bucket="tiered", Key="deleted")
        minio.s3.delete_object(Bucket="replicated", Key="purged", VersionId=purged)

    with open_volume([tmp_path / "drive"], VARIABLES) as volume:
        keys = {key.name: key for bucket in ("tiered", "replicated") for key in volume.walk(bucket)}
        assert [one.name for one in volume.documents() if one.problem] == []
        assert b"COLD" in volume.document("config/tier-config.bin")

    assert [name for name, key in keys.items() if key.versions] == ["moved", "kept"]
    assert [one.reason for one in keys["moved"].problems] == [Reason.TIERED]
    assert [why for _, why in keys["deleted"].hidden] == [Hidden.FREED]
    assert keys["purged"].hidden == [(purged, Hidden.AWAITS_PURGE)]


@pytest.mark.parametrize("release", OLDEST_AND_NEWEST)
def test_an_expanded_volume_needs_both_pools(tmp_path, release):
    variables = {"MINIO_KMS_SECRET_KEY": None, "MINIO_ERASURE_SET_DRIVE_COUNT": "4"}
    expected = {}  # right after an expansion, MinIO may not list the old bucket
    for bucket, pools in {"old": ["p{1...4}"], "new": ["p{1...4}", "q{1...8}"]}.items():
        with running(release, tmp_path, *pools, **variables) as minio:
            minio.s3.create_bucket(Bucket=bucket)
            for number in range(20):
                minio.s3.put_object(Bucket=bucket, Key=str(number), Body=bytes(number))
            expected |= served(minio.s3)
    for number in range(1, 5):  # as in the middle of a rebalance
        shutil.copytree(tmp_path / f"p{number}/old/7", tmp_path / f"q{number}/old/7")

    with open_volume(list(tmp_path.glob("[pq]?")), {}) as volume:
        comparison.assert_same_versions(volume, expected)
        assert volume.key("old", "7").hidden == [("null", Hidden.SUPERSEDED)]
    for pool in ("p?", "q?"):
        with pytest.raises(VolumeRefused) as refused, open_volume(list(tmp_path.glob(pool)), {}):
            pass
        assert refused.value.refusal is Refusal.MISSING_POOL
