"""A drive is stalled only while a write waits and the disk completes nothing."""

import pytest

from storage_nodes.node import stalls
from storage_nodes.volumes import block_devices


@pytest.mark.parametrize(("progress", "after_s"), [("none", 8), ("others", 60), ("own", None)])
def test_when_a_waiting_write_counts_as_hung(tmp_path, monkeypatch, progress, after_s):
    (tmp_path / "block/sda").mkdir(parents=True)
    monkeypatch.setattr(block_devices, "SYSFS", tmp_path)
    monkeypatch.setattr(stalls, "monotonic", lambda: len(verdicts))
    drive, verdicts = stalls.Stalls(["sda"]), []
    write = drive.begin()
    for second in range(100):
        completed = second // 5 if progress == "others" else 0
        (tmp_path / "block/sda/stat").write_text(f"{second} 0 0 0 {completed} 0")
        if progress == "own" and second % 7 == 0:
            drive.flushed()
        verdicts.append(drive.is_stalled())

    assert verdicts == [second >= (after_s or 100) for second in range(100)]
    drive.end(write)
    assert not drive.is_stalled()
