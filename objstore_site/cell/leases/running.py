"""Runs this host's share of automatic failover, for as long as that is turned on."""

from __future__ import annotations

import asyncio
import fcntl
import logging
import shutil
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from objstore_core.base.config import Config
from objstore_core.base.io import strict_paths
from objstore_core.base.lease_service import LeaseService
from objstore_features.namespace import membership
from objstore_features.namespace.failover import handover
from objstore_features.namespace.failover import service as services
from objstore_features.namespace.membership import Membership
from objstore_site.cell.leases import client, rounds
from objstore_site.cell.leases.member import Member
from objstore_site.cell.operations import in_thread
from objstore_site.supervision.child import shorten

log = logging.getLogger(__name__)

_RESTART_AFTER_S = 3.0

# Runs a round again and again, at that interval, on these threads.
Repeat = Callable[
    [Callable[[Membership], None], float, ThreadPoolExecutor], Coroutine[Any, Any, None]
]


async def run(settings: Config, cell: str, repeat: Repeat) -> None:
    """Until it is cancelled."""
    threads = ThreadPoolExecutor(4, "leases")
    try:
        if (service := await in_thread(threads, services.load)) is None:
            return
        async with client.session_for(service) as session, asyncio.TaskGroup() as group:
            own = rounds.Rounds(service, cell, session)
            group.create_task(repeat(own.renew_lease, rounds.RENEW_EVERY_S, threads))
            group.create_task(repeat(own.take_over, rounds.DECIDE_EVERY_S, threads))
            group.create_task(repeat(own.probe_sites, rounds.PROBE_EVERY_S, threads))
            check_drives = handover.Handover().check_drives
            group.create_task(repeat(check_drives, handover.CHECK_EVERY_S, threads))
            if cell in service.members and strict_paths.is_dir(
                services.member_directory(service.id)
            ):
                group.create_task(_keep_member(settings, service, cell))
    finally:
        threads.shutdown(wait=False, cancel_futures=True)


async def _keep_member(settings: Config, service: LeaseService, cell: str) -> None:
    """Of several workers on this host, the one that holds the lock runs etcd."""
    directory = services.member_directory(service.id)
    host = settings.namespace.host or settings.s3.host
    member = Member(service, cell, directory, "" if host == "*" else host, settings.lease_port)
    with (directory / "lock").open("a") as lock:
        while not _is_locked(lock.fileno()):  # noqa: ASYNC110 - another process holds it
            await asyncio.sleep(_RESTART_AFTER_S)
        try:
            while True:
                await _run_member(settings, member)
                await asyncio.sleep(_RESTART_AFTER_S)
        finally:
            if membership.current and membership.current.lease_service != service.id:
                shutil.rmtree(directory, ignore_errors=True)


async def _run_member(settings: Config, member: Member) -> None:
    output = settings.home / "logs" / "leases.log"
    try:
        process = member.start(await asyncio.to_thread(member.command), settings.home, output)
    except (RuntimeError, OSError) as error:
        log.warning("The lease service cannot start", extra={"why": str(error)})
        return
    try:
        while process.poll() is None:
            shorten(output)
            await asyncio.sleep(_RESTART_AFTER_S)
        log.warning("The lease service exited", extra={"log": str(output)})
    finally:
        process.kill()  # told to stop, a leader would wait to hand over first
        process.wait()


def _is_locked(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
