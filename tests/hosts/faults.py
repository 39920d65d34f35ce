"""What can happen to one host. Each yields a pattern for what status must report, if any."""

import signal
from contextlib import contextmanager
from functools import partial
from ipaddress import ip_address

from tests.damage import faults as damage

# The files in which damage is tried, within the home.
_FILES = {
    "keys": "keys/*.key",
    "membership": "keys/*.json",
    "etcd-wal": "etcd/*/member/wal/*.wal",
    "etcd-db": "etcd/*/member/snap/db",
    "control": "postgresql/global/pg_control",
    "catalog": "postgresql/base/[0-9][0-9]*/1259",
    "ha": "ha/[!.]*",
}


@contextmanager
def _wiped(part, run, host):
    host.kill()
    for disk in host.disks[part]:
        disk.wipe()
    host.start()
    yield ""


@contextmanager
def _rolled_back(run, host):
    host.signal(signal.SIGSTOP)
    for disk in host.disks:
        disk.take_snapshot()
    host.signal(signal.SIGCONT)
    run.wait_for_writes(run.cluster.hosts, count=30)
    host.kill()
    for disk in host.disks:
        disk.roll_back()
    host.start()
    yield ""


@contextmanager
def _moved(run, host):
    host.kill()
    host.ip = str(ip_address(host.ip) + 256)
    run.cluster.publish_names()
    host.start()
    yield ""


@contextmanager
def _full(index, run, host):
    with host.disks[index].full():
        yield "is full"


@contextmanager
def _hung(index, run, host):
    with host.disks[index].frozen():
        yield "hang"


@contextmanager
def _read_only(index, run, host):
    host.disks[index].make_read_only()
    yield "takes no writes|is down"
    host.kill()
    host.disks[index].check()


@contextmanager
def _damaged(pattern, run, host):
    host.kill()
    files = host.home.glob(pattern) if pattern else host.disks[1].path.rglob("*")
    file = run.chance.choice(sorted(one for one in files if one.is_file() and one.stat().st_size))
    fault = run.chance.choice(("noise", "zeros", "truncation", "removal"))
    print(f"  {fault} of {file.name}", flush=True)
    damage.apply(fault, file, run.chance)
    host.start()
    yield ""


FAULTS = {
    "wiped-home": partial(_wiped, slice(1)),
    "wiped-drives": partial(_wiped, slice(1, None)),
    "wiped-host": partial(_wiped, slice(None)),
    "rolled-back": _rolled_back,
    "new-address": _moved,
    **{
        f"{name}-{disk}": partial(fault, index)
        for name, fault in (("full", _full), ("hung", _hung), ("read-only", _read_only))
        for index, disk in enumerate(("system", "drive"))
    },
    "damaged-drive": partial(_damaged, ""),
    **{f"damaged-{name}": partial(_damaged, pattern) for name, pattern in _FILES.items()},
}
