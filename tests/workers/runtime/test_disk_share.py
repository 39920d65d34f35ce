"""When a bulk job rests for clients."""

from unittest.mock import Mock

import pytest

from workers.runtime import disk_share


@pytest.mark.parametrize(
    ("requests", "mib", "busy_ms", "has_clients", "rest_s"),
    [
        (200, 64, 2000, True, 8),
        (200, 64, 2000, False, 0),
        (20, 6, 200, True, 0),
        (9000, 64, 2000, True, 0),
        (500, 2000, 2000, True, 0),
        (200, 64, 900_000, True, disk_share.MAX_REST_S),
    ],
)
def test_only_a_busy_hard_disk_with_clients_causes_a_rest(
    tmp_path, monkeypatch, requests, mib, busy_ms, has_clients, rest_s
):
    drives = Mock()
    drives.objects.filter().values_list.return_value = [["sda", "nvme0"], None]
    monkeypatch.setattr(disk_share, "Drive", drives)
    monkeypatch.setattr(disk_share.block_devices, "SYSFS", tmp_path)
    monkeypatch.setattr(disk_share.repair_pacing, "has_active_clients", lambda: has_clients)
    stat = tmp_path / "block/sda/stat"
    stat.parent.mkdir(parents=True)
    stat.write_text("0 " * 11)
    share = disk_share.DiskShare()
    stat.write_text(f"{requests} 0 {mib * 2048} 0 0 0 0 0 0 {busy_ms} 0")

    assert [share.rest_s(), share.rest_s()] == [rest_s, 0]
