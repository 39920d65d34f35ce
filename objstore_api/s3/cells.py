"""Which cell of a namespace serves an S3, website, IAM, STS or MinIO admin request.

Nothing is authenticated here. The local gateway refuses a request that cannot be understood.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from objstore_api.s3 import edge
from objstore_api.s3.iceberg import entry as iceberg
from objstore_api.s3.matching import is_ignored
from objstore_api.s3.minio import routes as minio_routes
from objstore_api.s3.minio.admin import calls as minio_calls
from objstore_api.s3.minio.admin.wire import Query
from objstore_api.s3.minio.admin.wire import error_reply as minio_error_reply
from objstore_api.s3.query import api as query_api
from objstore_api.s3.query import wire as query_wire
from objstore_api.s3.render import Envelope, Identity, error_reply, finished
from objstore_api.s3.request import target
from objstore_api.s3.shapes.buckets import parse_create
from objstore_api.s3.website.endpoint import WebsiteHosts
from objstore_core.base.config import Config
from objstore_core.base.errors import StoreError
from objstore_core.base.io.incoming import Receive
from objstore_core.base.names import RESERVED_BUCKETS
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import Destination, Router
from objstore_features.namespace.transport.forwarding import Scope, Send, peek_body

NAME = "s3"
_EDGE = edge.HEADER.encode()
_MAX_CREATE_BYTES = 64 << 10


class S3Routing:
    name = NAME

    def __init__(self, settings: Config) -> None:
        self._hosts, self._websites = (
            target.Hosts(settings.s3.domains),
            WebsiteHosts(settings.websites),
        )
        self._retry_after_s = settings.s3.retry_after_s
        self._has_minio_routes = settings.s3.minio_routes
        self._identity = Identity()
        # The bucket that each Host header names; None for path style.
        self._by_host: dict[bytes, str | None] = {}
        self.extra: dict[str, Any] = {
            "domains": settings.s3.domains,
            "website_domains": settings.websites.domains,
            "website_hosts": settings.websites.hosts,
            "minio_routes": settings.s3.minio_routes,
        }

    def is_known_local(self, router: Router, scope: Scope) -> bool:
        for name, value in scope["headers"]:
            if name == b"host":
                bucket = self._by_host.get(value, "")
                if bucket is None:
                    bucket = scope["raw_path"][1:64].partition(b"/")[0].decode("latin-1")
                return bucket in router.local and (bucket != "minio" or not self._is_minios(scope))
        return False

    async def locate(
        self, router: Router, here: Membership, scope: Scope, receive: Receive
    ) -> tuple[Destination, Receive]:
        headers, own = dict(scope["headers"]), Destination(here.cell)
        if self._is_minios(scope):
            return await _of_minio_route(router, here, scope), receive
        try:
            bucket, key = self._subject(scope, headers)
        except StoreError:
            return own, receive
        # A CDN belongs to one cell, and names its bucket in its own way.
        if _EDGE in headers or bucket in RESERVED_BUCKETS:
            return own, receive
        if bucket is None:
            return await _of_query(here, scope, receive)
        if (found := await router.of_bucket(here, bucket)) is not None:
            query = scope["query_string"].decode("latin-1").split("&") if key is None else ()
            return found.for_resource(part.partition("=")[0] for part in query), receive
        if scope["method"] != "PUT" or key is not None or not _names_no_subresource(scope):
            return own, receive
        body, receive = await peek_body(scope, receive, _MAX_CREATE_BYTES)
        try:
            region = parse_create(body).location if body is not None else None
        except StoreError:
            return own, receive
        return await router.of_new_bucket(here, region), receive

    async def refuse(self, error: StoreError, scope: Scope, send: Send) -> None:
        request_id = self._identity.next()
        if scope["raw_path"] == b"/" and _is_query(scope):
            reply = query_wire.error_reply(error, "iam", request_id)
        elif minio_routes.is_admin(scope["raw_path"]) and self._is_minios(scope):
            reply = minio_error_reply(error, request_id)
        elif self._is_icebergs(scope):
            reply = iceberg.error_reply(scope["method"], scope["raw_path"], error)
        else:
            reply = error_reply(
                error,
                resource=scope["raw_path"].decode("ascii", "replace"),
                request_id=request_id,
                host_id=self._identity.host_id,
                retry_after_s=self._retry_after_s,
            )
        headers = finished(Envelope(self._identity).headers(request_id), reply, scope["method"])
        await send({"type": "http.response.start", "status": reply.status, "headers": headers})
        await send(
            {"type": "http.response.body", "body": b"" if scope["method"] == "HEAD" else reply.body}
        )

    def _is_icebergs(self, scope: Scope) -> bool:
        if not scope["raw_path"].startswith(iceberg.PREFIX):
            return False
        host = dict(scope["headers"]).get(b"host", b"").decode("latin-1").strip()
        return not (self._websites.bucket(host) or self._hosts.bucket(host))

    def _is_minios(self, scope: Scope) -> bool:
        """Whether the request is for one of MinIO's routes, and not for a bucket named `minio`."""
        path = scope["raw_path"]
        if not (self._has_minio_routes and path.startswith(minio_routes.PREFIX)):
            return False
        headers = dict(scope["headers"])
        host = headers.get(b"host", b"").decode("latin-1").strip()
        if _EDGE in headers or self._websites.bucket(host) or self._hosts.bucket(host):
            return False
        # As in the gateway, a signed request for a probe's or a scraper's path means the bucket.
        query, authorization = scope["query_string"], headers.get(b"authorization")
        if path in minio_routes.HEALTH:
            is_plain = authorization is None and not minio_routes.without_health_options(query)
            return is_plain and scope["method"] in ("GET", "HEAD")
        if minio_routes.is_metrics(path):
            return not (query or (authorization or b"").startswith(b"AWS"))
        return minio_routes.is_admin(path)

    def _subject(self, scope: Scope, headers: dict[bytes, bytes]) -> tuple[str | None, str | None]:
        raw_host, path = headers.get(b"host", b""), scope["raw_path"]
        host = raw_host.decode("latin-1").strip()
        site, hosted = self._websites.bucket(host), self._hosts.bucket(host)
        if len(self._by_host) > 10_000:
            self._by_host.clear()
        if len(raw_host) < 300:
            self._by_host[raw_host] = site or hosted
        if site is not None:
            return site, ""
        if self._is_icebergs(scope):
            return iceberg.warehouse_of(path, scope["query_string"]), ""
        if path.startswith(target.CONTROL_TAGS) and b"x-amz-account-id" in headers:
            return target.bucket_of_arn(path), ""
        return target.split_path(path, hosted)


def with_addressing(settings: Config, sent: dict[str, Any]) -> Config:
    """The settings with another cell's `S3Routing.extra`."""
    websites = {"domains": tuple(sent["website_domains"]), "hosts": tuple(sent["website_hosts"])}
    has_minio_routes = sent.get("minio_routes", False)
    return replace(
        settings,
        s3=replace(settings.s3, domains=tuple(sent["domains"]), minio_routes=has_minio_routes),
        websites=replace(settings.websites, **websites),  # type: ignore[arg-type]
    )


def _names_no_subresource(scope: Scope) -> bool:
    try:
        names = target.parse_query(scope["query_string"], is_ignored)
    except StoreError:
        return False
    signing = ("x-amz-", "awsaccesskeyid", "signature", "expires")
    return all(is_ignored(name) or name.lower().startswith(signing) for name in names)


def _is_query(scope: Scope) -> bool:
    return scope["method"] == "POST" or b"Action=" in scope["query_string"]


async def _of_minio_route(router: Router, here: Membership, scope: Scope) -> Destination:
    """Changes of identities go to the directory, and quotas to their bucket's home."""
    own, route = Destination(here.cell), minio_calls.find(scope["method"], scope["raw_path"])
    if route is None or route.is_local:
        return own
    if not route.is_for_bucket:
        is_read = scope["method"] == "GET"
        return own if is_read else Destination(here.directory, changes_identities=True)
    try:
        bucket = Query(scope["query_string"]).get("bucket")
    except StoreError:
        return own
    found = await router.of_bucket(here, bucket)
    return own if found is None else found._replace(standby="")


async def _of_query(
    here: Membership, scope: Scope, receive: Receive
) -> tuple[Destination, Receive]:
    """Any cell answers the actions of IAM and STS that change nothing."""
    own = Destination(here.cell)
    if not (scope["method"] == "POST" or scope["query_string"]):
        return own, receive
    body, receive = await peek_body(scope, receive, query_api.MAX_BODY_BYTES)
    try:
        is_post = scope["method"] == "POST"
        parameters = query_wire.Parameters.parse(
            scope["query_string"], (body or b"") if is_post else b""
        )
    except StoreError:
        return own, receive
    if not query_api.is_change(parameters.get("Action", "")):
        return own, receive
    return Destination(here.directory, changes_identities=True), receive
