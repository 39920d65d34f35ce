"""The website endpoint: which host names belong to it, and how it finds a page or a redirect.

Every request is anonymous, so a page is served only if everyone may read its object.
"""

from __future__ import annotations

import re
from html import escape
from http import HTTPStatus
from urllib.parse import quote

from buckets.configuration.website import RoutingRule, Website
from objects.access.requester import Requester
from objects.metadata.found import Question
from objects.services import denials
from objects.services.versions import read
from objects.store import Store
from objstore_api.s3.handlers import cors
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.request.target import Hosts, decode
from objstore_api.s3.website import pages
from objstore_api.s3.wire import Call, Header, Operation, Reply, header
from objstore_core.base.config import Websites
from objstore_core.base.errors import (
    AccessDenied,
    BucketInConflict,
    MethodNotAllowed,
    NoSuchBucket,
    NoSuchKey,
    NoSuchWebsiteConfiguration,
    StoreError,
)
from objstore_core.base.names import check_key

_PATH_SAFE = "/!$&'()*+,;=:@"
_REDIRECT = "x-amz-website-redirect-location"
_NO_CACHE: Header = (b"cache-control", b"no-cache")


class WebsiteHosts:
    def __init__(self, settings: Websites) -> None:
        self._domains = Hosts(settings.domains)
        self._named = frozenset(host.lower() for host in settings.hosts)

    def bucket(self, host: str) -> str | None:
        """The bucket whose website has this `Host` header, if any."""
        if self._named and (name := host.lower().partition(":")[0]) in self._named:
            return name
        return self._domains.bucket(host)


async def serve(call: Call, store: Store) -> Reply:
    if call.method == "OPTIONS":
        return await cors.preflight(call, store)
    if call.method not in ("GET", "HEAD"):
        raise MethodNotAllowed(headers=(("allow", "GET, HEAD"),))
    call.key = path = decode(call.raw_path[1:])
    store.limiter.refuse_if_blocked(None, call.bucket)
    call.found = await store.look(Question(None, call.bucket))
    if call.found.bucket is None:
        raise NoSuchBucket()
    if call.found.bucket.suspended:
        raise AccessDenied()
    if call.found.bucket.plan.has_conflict:
        raise BucketInConflict()
    site = call.found.bucket.configuration.get(Website)
    if site is None:
        raise NoSuchWebsiteConfiguration()
    await store.limiter.admit(None, call.found.bucket)
    if rule := site.rule_for(path, None):
        return _follow(call, rule, path)
    try:
        return await _page(call, store, site, path)
    except (AccessDenied, NoSuchKey) as error:
        if rule := site.rule_for(path, error.status):
            return _follow(call, rule, path)
        if site.error_document and (page := await _readable(call, store, site.error_document)):
            call.served = page.found
            return await pages.error_page(call, store, page, error.status)
        raise


async def _page(call: Call, store: Store, site: Website, path: str) -> Reply:
    is_folder = not path or path.endswith("/")
    try:
        page = await _find(call, store, f"{path}{site.index_document}" if is_folder else path)
    except AccessDenied, NoSuchKey:
        if is_folder or not await _readable(call, store, f"{path}/{site.index_document}"):
            raise
        return _redirect(302, _with_query(call, _path_of(f"{path}/")))
    call.found.version = page.version  # for the access log
    call.served = page.found
    location = page.version.headers.get(_REDIRECT, "")
    if location.startswith(("/", "http://", "https://")):
        return _redirect(301, location)
    return await pages.page(call, store, page)


async def _find(call: Call, store: Store, key: str) -> read.Readable:
    try:
        check_key(key)
    except StoreError:
        raise NoSuchKey() from None
    return await read.find_page(store, Requester(None, call), bucket_name(call), key)


async def _readable(call: Call, store: Store, key: str) -> read.Readable | None:
    try:
        with denials.probing():
            return await _find(call, store, key)
    except AccessDenied, NoSuchKey:
        return None


def _follow(call: Call, rule: RoutingRule, path: str) -> Reply:
    location = _target_of(call, rule, path)
    if rule.host or rule.protocol:
        protocol = rule.protocol or ("https" if call.secure else "http")
        location = f"{protocol}://{(rule.host or call.host).rstrip('/')}{location}"
    return _redirect(rule.status or 301, location)


def _target_of(call: Call, rule: RoutingRule, key: str) -> str:
    """Only the rule can begin a query or fragment; the visitor's key is data wherever it lands."""
    replacement, rest = rule.target(key)
    before, hash_mark, fragment = replacement.partition("#")
    path, question_mark, query = before.partition("?")
    query, fragment = (quote(text, safe=f"{_PATH_SAFE}?%") for text in (query, fragment))
    if hash_mark:
        fragment += quote(rest, safe=_PATH_SAFE)
    elif question_mark:
        query += quote(rest)
    else:
        path += rest
    location = _path_of(path) + question_mark + query
    if rule.replace_key is None and not question_mark:
        location = _with_query(call, location)
    return location + hash_mark + fragment


def _path_of(key: str) -> str:
    """A second slash at the start would make browsers read the rest as a host name."""
    return "/" + re.sub("^/", "%2F", quote(key, safe=_PATH_SAFE))


def _with_query(call: Call, location: str) -> str:
    query = call.raw_query.decode("latin-1").replace("#", "%23")
    return f"{location}?{query}" if query else location


def _redirect(status: int, location: str) -> Reply:
    return Reply(status, [header(b"location", location), _NO_CACHE], b"", 0)


def error_reply(call: Call, error: StoreError) -> Reply:
    """The page for an error that the site has no page of its own for."""
    shown = error.public
    headers = [header(name.lower().encode(), value) for name, value in error.headers]
    if shown.status == HTTPStatus.NOT_MODIFIED:
        return Reply(shown.status, headers, b"")
    if shown.status == HTTPStatus.SERVICE_UNAVAILABLE and b"retry-after" not in dict(headers):
        headers.append((b"retry-after", b"1"))
    title = f"{shown.status} {HTTPStatus(shown.status).phrase}"
    facts = {"Code": shown.code, "Message": shown.says, "RequestId": call.request_id}
    items = "".join(f"<li>{name}: {escape(value)}</li>" for name, value in facts.items())
    page = f"<!DOCTYPE html>\n<title>{title}</title>\n<h1>{title}</h1>\n<ul>{items}</ul>\n"
    headers += [(b"content-type", b"text/html; charset=utf-8"), (b"cache-control", b"no-store")]
    return Reply(shown.status, headers, page.encode())


OPERATION = Operation(
    name="Website",
    method="GET",
    level="object",
    query=(),
    optional=(),
    header="",
    wants_version=True,
    body="none",
    handler=serve,
    public=True,
    rechecked=False,
)
