"""The health checks on the S3 port: `/health`, `/ready` and MinIO's equivalents."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from objects.services.reports.readiness import Readiness
from objects.store import Store
from objstore_api.s3 import edge
from objstore_api.s3.minio import routes as minio_routes
from objstore_api.s3.minio.health import Health
from objstore_api.s3.wire import Call, Reply
from objstore_core.base import key_files, readiness_codes
from objstore_core.base.config import config
from objstore_core.base.errors import ConfigurationError

PATHS = frozenset({b"/health", b"/ready", *minio_routes.HEALTH})
_NOT_OF_PROBES = frozenset({b"authorization", edge.HEADER.encode()})


class Probes:
    def __init__(self, store: Store, readiness: Readiness, *, has_minio_routes: bool) -> None:
        self._readiness, self._cluster = readiness, b""
        with suppress(ConfigurationError):  # a store of custom drives has no node key
            key = key_files.read(key_files.Kind.NODE, config().nodes.key_file)
            self._cluster = str(key.cluster).encode()
        self._minio = Health(store, readiness) if has_minio_routes else None

    def is_probe(self, call: Call, http_version: str, is_bucket: Callable[[str], object]) -> bool:
        """Whether a request for one of `PATHS` asks for the gateway's health, not for an object."""
        query = call.raw_query
        if call.raw_path in minio_routes.HEALTH:
            if self._minio is None:
                return False
            query = minio_routes.without_health_options(query)
        if query or any(name in _NOT_OF_PROBES for name, _ in call.raw_headers):
            return False  # a client that means a bucket
        hosts = [value.decode("latin-1") for name, value in call.raw_headers if name == b"host"]
        if len(hosts) > 1 or (not hosts and http_version != "1.0"):
            return False  # and no proper request either
        return call.method in ("GET", "HEAD") and not any(map(is_bucket, hosts))

    async def answer(self, call: Call) -> Reply:
        status, text = 200, b"OK"
        headers = [(b"content-type", b"text/plain"), (b"cache-control", b"no-store")]
        if call.raw_path == b"/ready":
            text = b"READY"
            if not_ready := await self._readiness.check():
                status, text = 503, not_ready.text.encode()
                headers.append((readiness_codes.HEADER.encode(), not_ready.code.encode()))
            if warning := self._readiness.warning:
                headers.append((b"x-objstore-warning", warning.encode()))
        elif self._minio is not None and call.raw_path in minio_routes.HEALTH:
            status, text = await self._minio.status(call), b""
        elif self._cluster:
            headers.append((readiness_codes.STORE_HEADER.encode(), self._cluster))
        return Reply(status, headers, text)
