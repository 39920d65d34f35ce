"""A block-level clone differs from its original, and a reattached or repaired volume does not."""

from pathlib import Path

import pytest

from storage_nodes.volumes import block_devices, fingerprints, mounts

GUEST = {"../class/dmi/id/sys_vendor": "QEMU"}
MACHINE = "../class/dmi/id/product_uuid"


@pytest.mark.parametrize(
    ("common", "changing", "prefix", "is_same"),
    [
        ({}, "device/wwid", "naa.5000", False),
        ({}, "serial", "", False),
        ({"device/serial": "controller"}, "wwid", "eui.", False),
        (
            {"slaves/dm-1/dm/uuid": "LVM-pool-tpool", "slaves/sdb/wwid": "a"},
            "dm/uuid",
            "LVM-",
            False,
        ),
        ({"dm/uuid": "LVM-volume"}, "slaves/sdb/wwid", "naa.5000", False),
        (GUEST, MACHINE, "", False),
        (GUEST | {"serial": "volume"}, MACHINE, "", True),
        ({"slaves/sdb/wwid": "naa.1"}, "slaves/sdc/wwid", "naa.5000", True),
        ({}, "device/wwid", "t10.QEMU drive-scsi", True),
        ({}, "dm/uuid", "CRYPT-LUKS2-name", True),
    ],
)
def test_which_changes_make_a_clone(tmp_path, monkeypatch, common, changing, prefix, is_same):
    monkeypatch.setattr(block_devices, "SYSFS", tmp_path)
    (tmp_path / "dev/block").mkdir(parents=True)
    (tmp_path / "dev/block/8:0").symlink_to(tmp_path / "sda")

    def with_value(value):
        for name, text in (common | {changing: prefix + value}).items():
            (tmp_path / "sda" / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / "sda" / name).write_text(f"{text}\n")
        return fingerprints.of_devices(mounts.Mount(Path("/"), Path("/"), "8:0"))

    assert fingerprints.match(with_value("1"), with_value("1"))
    assert fingerprints.match(with_value("1"), with_value("2")) == is_same
