"""A restore names the objects whose files a conversion has since deleted from MinIO's volume."""

from unittest.mock import Mock

from objstore_features.backup import reconcile
from tests.support.small_faults import fail_lookups


def test_a_dead_drive_does_not_count_as_holding_a_deleted_file(tmp_path, monkeypatch):
    (tmp_path / "healthy/bucket/kept").mkdir(parents=True)
    (tmp_path / "healthy/bucket/kept/xl.meta").touch()
    connection = Mock()
    connection.execute().fetchall.return_value = [([tmp_path / "dead", tmp_path / "healthy"],)]
    connection.cursor().stream.return_value = [(1, "bucket/kept"), (2, "bucket/deleted")]
    fail_lookups(monkeypatch, tmp_path / "dead")

    assert reconcile._lost_minio_files(connection) == [2]
