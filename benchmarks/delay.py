"""Delays every IP packet to one local address, on kernels with or without netem.

The packets are routed into a TUN device and written back later. That costs CPU, which the stores
being measured then lack. Run it only in a network namespace of its own: it changes the routing.
"""

from __future__ import annotations

import fcntl
import multiprocessing
import os
import select
import struct
import subprocess
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

_DEVICE = "delay"
_MTU = 65_000
# From linux/if_tun.h.
_TUNSETIFF, _IFF_TUN, _IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


def ip(*commands: str) -> None:
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True)


@contextmanager
def delayed(address: str, round_trip_s: float) -> Iterator[None]:
    """Both ends of a connection to `address` use that address, so each direction gets half."""
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, _TUNSETIFF, struct.pack("16sH22x", _DEVICE.encode(), _IFF_TUN | _IFF_NO_PI))
    for name, value in (
        (f"{_DEVICE}/accept_local", 1),
        (f"{_DEVICE}/rp_filter", 0),
        ("all/rp_filter", 0),
    ):
        Path("/proc/sys/net/ipv4/conf", name).write_text(str(value))
    ip(
        f"link set {_DEVICE} up mtu {_MTU} txqueuelen 10000",
        f"route add {address} dev {_DEVICE} src {address} table 100",
        f"rule add pref 1 iif lo to {address} lookup 100",
        "rule add pref 2 lookup local",
        "rule del pref 0",
    )
    relay = multiprocessing.get_context("fork").Process(
        target=_relay, args=(device, round_trip_s / 2), daemon=True
    )
    relay.start()
    try:
        yield
    finally:
        relay.kill()
        relay.join()
        os.close(device)


def _relay(device: int, delay_s: float) -> None:
    # Waiting for a core would add to the delay.
    os.nice(-10)
    queue: deque[tuple[float, bytes]] = deque()
    while True:
        wait_s = max(0.0, queue[0][0] - time.monotonic()) if queue else None
        select.select([device], [], [], wait_s)
        with suppress(BlockingIOError):
            while True:
                queue.append((time.monotonic() + delay_s, os.read(device, _MTU)))
        while queue and queue[0][0] <= time.monotonic():
            os.write(device, queue.popleft()[1])
