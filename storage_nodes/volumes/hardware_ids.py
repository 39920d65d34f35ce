"""Reads the ids of disks and of the machine from sysfs. Only ids that outlast a reboot count."""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress
from os.path import exists
from pathlib import Path

from objstore_core.base.io import strict_paths
from storage_nodes.volumes import block_devices

# Other kinds of WWID may only say in which slot a virtual disk is, or depend on the kernel.
_UNIQUE_WWIDS = ("naa.", "eui.", "uuid.")
# What QEMU, LXD, Incus, VMware and Compute Engine report for a disk without a serial number.
_SLOT = re.compile(
    r"drive-.*|QM\d+|(lxd|incus)_.*|\d\d0{17}1|VM[wW]are NVME.\d+|persistent-disk-\d+|[0\s]*"
)
_HYPERVISOR = re.compile(r"qemu|vmware|vbox|orcl-vbox|bhyve|msft|google|virtual", re.IGNORECASE)
_VPD_HEADER_BYTES = 4
_PERMANENT_ADDRESS = "0"


def of_disks(stack: list[Path]) -> dict[str, list[str]]:
    """The ids that follow these block devices to another machine, by kind."""
    wwids = attributes(stack, "wwid", "device/wwid")
    serials = attributes(stack, "serial", "device/serial", "device/image_id")
    serials += attributes(stack, "device/vpd_pg80", skip=_VPD_HEADER_BYTES)
    for device in stack:
        usb_devices = [one for one in device.parents if attributes([one], "idVendor")]
        serials += attributes(usb_devices[:1], "serial")
    return {
        "wwids": [one for one in wwids if one.startswith(_UNIQUE_WWIDS)],
        "serials": [one for one in serials if not _SLOT.fullmatch(one)],
    }


def is_emulated(stack: list[Path]) -> bool:
    """Whether a hypervisor provides one of these disks, so that a clone may keep its ids."""
    names = attributes(stack, "device/vendor", "device/model")
    is_paravirtual = any(one.name.startswith(("vd", "xvd")) for one in stack)
    return is_paravirtual or any(map(_HYPERVISOR.match, names))


def of_machine() -> dict[str, list[str]]:
    """Only root can read the UUID, and a container usually sees no network adapter."""
    sysfs = block_devices.SYSFS
    vendors = attributes([sysfs], "class/dmi/id/sys_vendor", "hypervisor/type")
    # Some managers of Xen give a guest a new UUID at each start.
    uuids = [] if "xen" in vendors else attributes([sysfs], "class/dmi/id/product_uuid")
    # KubeVirt, microVMs and small boards may get new MAC addresses at each start.
    has_stable_addresses = bool(vendors) and "KubeVirt" not in vendors
    adapters = [one for one in strict_paths.glob(sysfs, "class/net/*") if _is_built_in(one)]
    addresses = attributes(adapters, "address") if has_stable_addresses else []
    return {"machine": uuids, "adapters": addresses}


def attributes(directories: Iterable[Path], *names: str, skip: int = 0) -> list[str]:
    """The texts of those files that can be read and are not empty, after `skip` bytes."""
    found = []
    for file in (directory / name for directory in directories for name in names):
        with suppress(OSError):
            text = file.read_bytes()[skip:].decode(errors="replace")
            found.append(text.replace("\0", "").strip())
    return [text for text in found if text]


def _is_built_in(adapter: Path) -> bool:
    """False for bridges and tunnels, and for SR-IOV functions, which containers get at random."""
    is_hardware = exists(adapter / "device") and not exists(adapter / "device/physfn")
    return is_hardware and attributes([adapter], "addr_assign_type") == [_PERMANENT_ADDRESS]
