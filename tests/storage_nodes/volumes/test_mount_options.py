"""Mount options that turn off flushes, retries or locks are reported."""

from pathlib import Path

import pytest

from objstore_site.hosts import doctor
from storage_nodes.volumes import mounts, volume


@pytest.mark.parametrize(
    ("mounted", "named"),
    [
        ("nfs nas:/data rw,vers=3,soft,nolock,local_lock=all", ["soft, nolock, local_lock=all."]),
        ("nfs4 nas:/data rw,vers=4.2,hard,local_lock=none", []),
        ("ext4 /dev/sda rw,nobarrier", ["nobarrier."]),
        ("cifs //nas/data rw,soft", []),
    ],
)
def test_the_doctor_names_unsafe_options(tmp_path, monkeypatch, mounted, named):
    monkeypatch.setattr(mounts, "TABLE", tmp_path / "mountinfo")
    mounts.TABLE.write_text(f"30 1 0:50 / /data rw,relatime shared:1 - {mounted}\n")

    texts = [one.problem for one in doctor._volume_findings([volume.describe(Path("/data"))])]

    assert [text.partition("at risk: ")[2] for text in texts if "at risk" in text] == named
