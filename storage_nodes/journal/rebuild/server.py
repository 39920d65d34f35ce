"""`rebuild --serve`: this host's drives, offered on the node port to a rebuild elsewhere.

It stands in for the node, which would accept writes and purge trash during the rebuild.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from hashlib import sha256
from pathlib import Path

import msgspec
from aiohttp import web

from objstore_core.base import clock
from objstore_core.base.config import Nodes
from objstore_core.base.errors import CapabilityRefused, ConfigurationError
from storage_nodes.formats.shard_name import ShardName, parse_name
from storage_nodes.journal.rebuild.directories import Directory, open_all
from storage_nodes.node import capability, keyfile, tls

_PIECE_BYTES = 1 << 20


def serve(paths: Sequence[Path], settings: Nodes, say: Callable[[str], None]) -> None:
    """Until SIGINT or SIGTERM."""
    secret = keyfile.load(settings.key_file).secret
    found, refused = open_all(paths)
    for path, reason in refused.items():
        say(f"Not offered: {path}: {reason}")

    async def handle(request: web.Request) -> web.StreamResponse:
        body, granted = await request.read(), request.headers.get("Authorization", "")
        try:
            capability.check(
                secret,
                granted.removeprefix("Objstore "),
                operation="rebuild",
                subject=sha256(body).hexdigest(),
                name=None,
                now=clock.timestamp(),
            )
        except CapabilityRefused as error:
            return web.Response(status=403, text=error.message)
        operation, *arguments = msgspec.json.decode(body)
        if operation == "drives":
            return web.json_response(
                [[str(one.cluster), str(one.drive), str(one.path)] for one in found]
            )
        directory = {str(one.drive): one for one in found}[arguments.pop(0)]
        if operation == "file":
            return web.FileResponse(directory.file(parse_name(arguments[0])))
        return web.Response(
            body=msgspec.json.encode(
                await asyncio.to_thread(_run, directory, operation, *arguments)
            )
        )

    app = web.Application()
    app.router.add_post("/rebuild", handle)
    context = tls.server_context(secret, settings.host) if settings.tls else None
    try:
        web.run_app(
            app,
            host=settings.host,
            port=settings.port,
            ssl_context=context,
            print=say,
            access_log=None,
        )
    except OSError as error:
        raise ConfigurationError(
            f"Cannot listen on port {settings.port}: {error.strerror}."
        ) from None


def _run(directory: Directory, operation: str, name: str = "", reason: str = "") -> object:
    match operation:
        case "journal":
            return [str(one) for one in directory.journal()]
        case "can_list_journal":
            return directory.can_list_journal()
        case "backups":
            return directory.backups()
        case "purged_until":
            return directory.purged_until()
        case "mark":
            return directory.mark()
        case "survey":
            directory.survey()
            if name == "paged":
                return [], list(directory.trashed), directory.damaged, 0
            return list(directory.shards), list(directory.trashed), directory.damaged
        case "shards":
            return directory.shards.page(int(name))
        case "read_error":
            return _read_error(directory.file(parse_name(name)))
        case "restore":
            return directory.restore(ShardName.parse(name))
        case "quarantine" if "/" not in reason:
            return directory.quarantine(ShardName.parse(name), reason)
    raise web.HTTPBadRequest


def _read_error(path: Path) -> str | None:
    """Why the file cannot be read to its end. None if it can, or if the cause is no damage."""
    try:
        with path.open("rb") as file:
            while file.read(_PIECE_BYTES):
                pass
    except FileNotFoundError, PermissionError:
        return None
    except OSError as error:
        return error.strerror or str(error)
    return None
