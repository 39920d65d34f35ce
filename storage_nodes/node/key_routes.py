"""`/keys`: a node describes its host's key files, and installs those of a rotation.

No route returns a key. See docs/formats/keys.md.
"""

from __future__ import annotations

import asyncio
import importlib
import logging
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from aiohttp import web

from objstore_core.base import clock, key_files
from objstore_core.base.errors import CapabilityRefused
from objstore_core.base.io import strict_paths
from objstore_core.base.key_files import Kind
from storage_nodes.node import capability
from storage_nodes.node.keyfile import FileSecret, NodeKey

if TYPE_CHECKING:
    from storage_nodes.node.key_envelope import Recipient

log = logging.getLogger(__name__)


class KeyRoutes:
    def __init__(self, node: str, key: NodeKey, files: Mapping[Kind, Path]) -> None:
        self._node, self._secret, self._files = node, key.secret, files
        self._recipient: Recipient | None = None

    def add_to(self, app: web.Application) -> None:
        app.router.add_get("/keys", self._describe)
        app.router.add_post("/keys/offer", self._offer)
        app.router.add_put("/keys/{kind}", self._install)

    async def _describe(self, request: web.Request) -> web.Response:
        self._authorize(request)
        return web.json_response(await asyncio.to_thread(self._description))

    async def _offer(self, request: web.Request) -> web.Response:
        self._authorize(request)
        if self._recipient is None:
            # By name: the cryptography package would take 3 MiB in every node without TLS.
            self._recipient = importlib.import_module("storage_nodes.node.key_envelope").Recipient()
        return web.Response(body=self._recipient.public)

    async def _install(self, request: web.Request) -> web.Response:
        self._authorize(request)
        kind, envelope = Kind(request.match_info["kind"]), await request.read()
        recipient, self._recipient = self._recipient, None
        if recipient is None:
            raise CapabilityRefused("No key exchange is open.")

        def install() -> None:
            present = key_files.read(kind, self._files[kind])
            new = key_files.parse(kind, recipient.open(envelope, present.accepted))
            key_files.install(kind, self._files[kind], new)
            log.info("Key file replaced", extra={"kind": kind, "phase": new.phase})

        await asyncio.to_thread(install)
        return web.json_response(None)

    def _description(self) -> dict[str, Any]:
        found: dict[str, Any] = {
            "exported": key_files.exported_fingerprints(self._files[Kind.NODE])
        }
        for kind, path in self._files.items():
            found[kind] = None
            # A host that runs only a node needs no master key.
            if kind is Kind.NODE or strict_paths.exists(path):
                keys = key_files.read(kind, path)
                found[kind] = {
                    "fingerprints": keys.fingerprints,
                    "phase": keys.phase,
                    "writable": key_files.is_writable(path),
                }
        return found

    def _authorize(self, request: web.Request) -> None:
        if isinstance(self._secret, FileSecret):
            # The command may have written the file a moment ago.
            self._secret.file.reload()
        capability.check(
            self._secret,
            request.headers.get("Authorization", "").removeprefix("Objstore "),
            operation="keys",
            subject=self._node,
            name=None,
            now=clock.timestamp(),
        )
