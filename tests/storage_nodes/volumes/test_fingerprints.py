"""A block-level clone differs from its original, and a reattached or repaired volume does not."""

from pathlib import Path

import pytest

from storage_nodes.volumes import block_devices, fingerprints, mounts

GUEST = {"../class/dmi/id/sys_vendor": "QEMU"}
MACHINE = "../class/dmi/id/product_uuid"
MAC = "../class/net/eth0/address"
ADAPTER = {"../class/net/eth0/device/vendor": "1af4", "../class/net/eth0/addr_assign_type": "0"}
XEN = {"../hypervisor/type": "xen", "../class/dmi/id/sys_vendor": "Xen"}
VPD = "\0P\0\n"
EMULATED = GUEST | {"wwid": "naa.6000c29", "device/vendor": "VMware  "}


@pytest.fixture(autouse=True)
def outside_a_pod(monkeypatch):
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)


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
        ({}, "device/vpd_pg80", f"{VPD}VB", False),
        ({}, "device/image_id", "", False),
        ({"../idVendor": "0bc2"}, "../serial", "", False),
        ({"../idVendor": "0bc2", "wwid": "naa.1"}, "../serial", "", True),
        (GUEST, MACHINE, "", False),
        ({"../class/dmi/id/sys_vendor": "Red Hat"}, MACHINE, "", False),
        (GUEST | {"device/vpd_pg80": f"{VPD}drive-scsi0"}, MACHINE, "", False),
        (GUEST | {"device/vpd_pg80": f"{VPD}pvc-1"}, MACHINE, "", True),
        (GUEST | {"device/vpd_pg80": f"{VPD}lxd_root"}, MACHINE, "", False),
        (GUEST | {"device/vpd_pg80": f"{VPD}incus_root"}, MACHINE, "", False),
        (GUEST | {"device/vpd_pg80": f"{VPD}00000000000000000001"}, MACHINE, "", False),
        (GUEST | {"device/serial": "VMware NVME_0000"}, MACHINE, "", False),
        (GUEST | ADAPTER, MAC, "", False),
        (GUEST | ADAPTER | {MACHINE: "same"}, MAC, "", True),
        (GUEST | ADAPTER | {"../class/net/eth0/addr_assign_type": "1"}, MAC, "", True),
        (GUEST | {"../class/net/eth0/addr_assign_type": "0"}, MAC, "", True),
        (ADAPTER, MAC, "", True),
        (XEN | ADAPTER | {MACHINE: "same"}, MAC, "", False),
        (XEN | ADAPTER | {MAC: "same"}, MACHINE, "", True),
        (GUEST | {"serial": "volume"}, MACHINE, "", True),
        (GUEST | {"serial": "vol1", "device/model": "Amazon Elastic"}, MACHINE, "", True),
        (GUEST | {"serial": "data", "device/model": "QEMU HARDDISK"}, MACHINE, "", False),
        (GUEST | {"slaves/vdb/serial": "data"}, MACHINE, "", False),
        (EMULATED, MACHINE, "", False),
        (EMULATED | ADAPTER, MAC, "", False),
        (EMULATED | ADAPTER | {MACHINE: "same"}, MAC, "", True),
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


@pytest.mark.parametrize(
    ("original", "later", "is_same"),
    [
        ("sda naa.1 here", "loop0 - here", False),
        ("sda naa.1 here", "sda - there", False),
        ("zfs - here", "zfs - there", False),
        ("sda - here", "sdb naa.1 here", True),
        ("sda naa.1 here", "vdb naa.1 there", True),
        ("vda naa.1 here", "vda naa.1 there", False),
        ("vda naa.1 node1", "vdb naa.1 node2", True),
        ("nbd0 - here", "nbd1 - there", True),
        ("drbd1000 - here", "drbd1000 - there", True),
        ("scinia - here", "scinib - there", True),
        ("dasda - here", "dasdb - here", True),
        ("nfs4 - here", "nfs4 - there", True),
    ],
)
def test_sides_that_know_different_ids(tmp_path, monkeypatch, original, later, is_same):
    def fingerprint(description):
        device, wwid, machine = description.split()
        if machine.startswith("node"):
            monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
        sysfs = tmp_path / description
        for name, text in {f"{device}/wwid": wwid, "class/dmi/id/product_uuid": machine}.items():
            (sysfs / name).parent.mkdir(parents=True)
            (sysfs / name).write_text(text)
        stack = [] if device in ("zfs", "nfs4") else [sysfs / device]
        monkeypatch.setattr(block_devices, "SYSFS", sysfs)
        monkeypatch.setattr(block_devices, "stack_of", lambda mount: stack)
        return fingerprints.of_devices(mounts.Mount(Path("/"), Path("/"), "", kind=device))

    assert fingerprints.match(fingerprint(original), fingerprint(later)) == is_same
