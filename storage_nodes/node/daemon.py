"""One storage node, from start to stop: its drives, its two doors, its threads.

Promise: `run` returns after SIGTERM or SIGINT with every answer given that was promised; a start
that cannot be made is one sentence (ConfigurationError). A drive that is not there stops nothing.
"""

import asyncio
import importlib
import json
import logging
import os
import signal
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from ssl import SSLContext

from aiohttp import web

from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import ballast, malloc, strict_paths
from objstore_core.base.key_files import RELOAD_S, KeyFile, Kind
from storage_nodes.node import added_drives, invitations
from storage_nodes.node.disk import Disk
from storage_nodes.node.drive import DriveLimits
from storage_nodes.node.http_door import HttpDoor
from storage_nodes.node.key_routes import KeyRoutes
from storage_nodes.node.keyfile import latest, load
from storage_nodes.node.local_door import LocalDoor
from storage_nodes.node.slot import Slots

log = logging.getLogger(__name__)
_STOP_WITHIN_S = 10.0
_FORGET_EVERY_S = 30.0


@dataclass(frozen=True, kw_only=True)
class NodeOptions:
    """What one daemon is started with."""

    name: str
    host: str
    port: int
    socket: Path
    key_file: Path
    state: Path
    ready_file: Path | None
    drives: list[Path]


async def run(options: NodeOptions, config: Config) -> None:
    """Serve until told to stop."""
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    key = load(options.key_file)
    options.state.mkdir(parents=True, exist_ok=True)
    slots = Slots(
        options.drives
        + [path for path in added_drives.read(options.state) if path not in options.drives],
        key.cluster,
        limits=_limits(config),
        state=options.state,
        disk=Disk(skip_fsync=config.proof.skip_fsync),
        home_has_ballast=_home_has_ballast(config),
    )
    http = HttpDoor(options.name, slots, key)
    app = http.application()
    files = {Kind.MASTER: config.crypto.master_key_file, Kind.NODE: options.key_file}
    app.router.add_post("/invitations/{name}", partial(_invitation, options.state, files))
    KeyRoutes(options.name, key, files).add_to(app)
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=_STOP_WITHIN_S)
    await runner.setup()
    # The port first: of two daemons started by mistake, the second stops before it touches a drive
    # or the other's socket.
    keys = latest(key.secret)
    context = _tls_context(key.secret, options.host) if config.nodes.tls else None
    address = await _listen(runner, options.host, options.port, context)
    slots.watch()
    local = LocalDoor(slots, key, options.socket)
    _announce(options, address)
    log.info("node ready", extra={"node": options.name, "address": address})
    following = asyncio.create_task(_follow_key(key.secret, keys, options.host, context, http))
    await _until(stop, http)
    following.cancel()
    local.close()
    await runner.cleanup()
    slots.close()
    log.info("node stopped", extra={"node": options.name})


def _tls_context(secret: bytes, host: str) -> SSLContext:
    # By name: the cryptography package would take 3 MiB in every node without TLS.
    context: SSLContext = importlib.import_module("storage_nodes.node.tls").server_context(
        secret, host
    )
    return context


async def _follow_key(
    secret: bytes, known: KeyFile, host: str, context: SSLContext | None, http: HttpDoor
) -> None:
    """Renew the certificate and drop verified tickets whenever a rotation changes the node key."""
    while True:
        await asyncio.sleep(RELOAD_S / 2)
        if (keys := latest(secret)) is known:
            continue
        http.forget_tickets()
        try:
            if context is not None:
                tls = importlib.import_module("storage_nodes.node.tls")
                tls.load_certificate(context, secret, host)
            known = keys
        except OSError as error:
            log.warning("Failed to renew the certificate", extra={"why": str(error)})


async def _invitation(state: Path, files: dict[Kind, Path], request: web.Request) -> web.Response:
    name = request.match_info["name"]
    return web.Response(text=await asyncio.to_thread(invitations.take, state, name, files.values()))


async def _until(stop: asyncio.Event, http: HttpDoor) -> None:
    while not stop.is_set():
        try:
            await asyncio.wait_for(stop.wait(), _FORGET_EVERY_S)
        except TimeoutError:
            http.forget_idle_files()
            malloc.release_freed_buffers()


async def _listen(runner: web.AppRunner, host: str, port: int, context: SSLContext | None) -> str:
    site = web.TCPSite(runner, host, port, ssl_context=context)
    try:
        await site.start()
    except OSError as error:
        raise ConfigurationError(
            f"The node cannot listen on {host}:{port}: {os.strerror(error.errno or 0)}."
        ) from None
    bound = runner.addresses[0]
    return f"{'https' if context else 'http'}://{bound[0]}:{bound[1]}"


def _announce(options: NodeOptions, address: str) -> None:
    """Tell whoever waits where the node is: `--port 0` takes any port."""
    if options.ready_file is None:
        return
    told = {"address": address, "socket": str(options.socket), "pid": os.getpid()}
    draft = options.ready_file.with_name(options.ready_file.name + ".new")
    draft.write_text(json.dumps(told))
    draft.replace(options.ready_file)


def _home_has_ballast(config: Config) -> bool:
    """Only a runner keeps one. With a reserve below that size, it takes it when it is needed."""
    reserve_bytes = config.nodes.reserve_bytes
    is_frugal = reserve_bytes is not None and reserve_bytes < ballast.SIZE_BYTES
    return is_frugal or strict_paths.exists(config.home / ballast.FILE)


def _limits(config: Config) -> DriveLimits:
    return DriveLimits(
        reserve_fraction=config.nodes.reserve_fraction,
        reserve_bytes=config.nodes.reserve_bytes,
        trash_s=config.jobs.trash_s,
        trash_fraction=config.jobs.trash_fraction,
    )
