"""Registering, changing and removing CDNs, which only operators do."""

from __future__ import annotations

import ipaddress
import re
import secrets
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from django.db import transaction
from django.db.models import Q, QuerySet
from urllib3.util import parse_url

from buckets.models import Bucket
from objstore_core.base.errors import (
    DeleteConflict,
    EntityAlreadyExists,
    InvalidArgument,
    InvalidRequest,
    NoSuchEntity,
)
from objstore_core.base.wording import counted
from objstore_core.django_helpers.dependents import Dependent
from objstore_core.jobs.catalogue import CDN_PURGE
from objstore_core.jobs.enqueue import enqueue
from objstore_core.tenants import accounts, audit
from objstore_features.cdn import consumer, host_names, purges
from objstore_features.cdn.clients import kinds
from objstore_features.cdn.clients.http import PurgeFailed
from objstore_features.cdn.credentials import SELF_HOSTED, Credentials
from objstore_features.cdn.models import Cdn, Purge
from objstore_features.cdn.tags import Target
from storage_nodes.journal import feed

MAX_URLS = 16
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")
_SECRET = re.compile(r"[A-Za-z0-9+/=_-]{32,256}")
_IDENTIFIER = re.compile(r"[A-Za-z0-9_-]{1,128}")
_TOKEN = re.compile(r"[!-~]{8,512}")


@dataclass(frozen=True, kw_only=True)
class Definition:
    """What an operator says about a CDN. None keeps the present value or takes the default.

    An empty `tenant` or `domain`, or a `port` of 0, removes that setting.
    """

    kind: str | None = None
    urls: list[str] | None = None
    resource_id: str | None = None
    purge_by_tag: bool | None = None
    domain: str | None = None
    scheme: str | None = None
    port: int | None = None
    tenant: str | None = None
    secret: str | None = field(default=None, repr=False)
    api_token: str | None = field(default=None, repr=False)
    api_key_id: str | None = field(default=None, repr=False)


@transaction.atomic
def add(name: str, given: Definition, *, actor: str) -> Cdn:
    """Register a CDN. Sends nothing."""
    if not _NAME.fullmatch(name):
        raise InvalidArgument(
            "A CDN's name has 1 to 64 letters, digits and characters from ._-", field="name"
        )
    consumer.lock()
    if Cdn.objects.filter(name=name).exists():
        raise EntityAlreadyExists(f"There is already a CDN named {name}.")
    if not Cdn.objects.exists():
        feed.finish_resync(purges.CONSUMER, feed.begin_resync(purges.CONSUMER))
    cdn = _new(name, given)
    cdn.save()
    if cdn.purge_by_tag:
        purges.add_everything(cdn, "CDN added")  # no tag reaches what it has cached without tags
    audit.record(actor, "cdn.add", name, kind=cdn.kind, urls=cdn.urls)
    return cdn


@transaction.atomic
def update(name: str, given: Definition, *, actor: str) -> Cdn:
    """Change a CDN, and retry its purges at once. If they now go elsewhere, all is purged."""
    consumer.lock()
    cdn = find(name)
    if given.kind not in (None, cdn.kind):
        raise InvalidArgument("A CDN's kind cannot be changed. Add another CDN.", field="kind")
    before = cdn.urls, cdn.resource_id, cdn.purge_by_tag
    _apply(cdn, given, Credentials.open(cdn.id, bytes(cdn.secret)))
    cdn.save()
    if (cdn.urls, cdn.resource_id, cdn.purge_by_tag) != before:
        purges.add_everything(cdn, "CDN changed")
    for index in range(len(cdn.urls)):
        enqueue(CDN_PURGE, job_subject(cdn.name, index))
    audit.record(actor, "cdn.update", name, kind=cdn.kind, urls=cdn.urls)
    return cdn


@transaction.atomic
def remove(name: str, *, force: bool = False, actor: str) -> None:
    """Without `force`, refused while buckets are attached or purges have never been sent."""
    consumer.lock()
    cdn = find(name)
    if not force:
        if attachment := cdn.attachments.first():
            raise DeleteConflict(f"The bucket {attachment.bucket} is attached to this CDN.")
        if cdn.purges.filter(state=Purge.State.QUEUED).exists():
            raise DeleteConflict("The CDN has purges that were not sent; force discards them.")
    cdn.delete()
    audit.record(actor, "cdn.remove", name)


@transaction.atomic
def purge_everything(name: str, *, actor: str) -> None:
    """Queue a purge of all that the CDN has from this store."""
    consumer.lock()
    purges.add_everything(find(name), "manual")
    audit.record(actor, "cdn.purge", name)


def send_test(name: str) -> list[str]:
    """Purge an unused key at each URL now; `InvalidRequest` says why that failed.

    Returns warnings about the provider's settings.
    """
    return _send_test(find(name))


def test_settings(existing: str | None, given: Definition, *, actor: str) -> list[str]:
    """`send_test` for a new CDN, or for an existing one with these changes, without saving it."""
    if existing is None:
        return _send_test(_new("", given))
    cdn = find(existing)
    known_urls = set(cdn.urls)
    _apply(cdn, given, Credentials.open(cdn.id, bytes(cdn.secret)))
    if not known_urls.issuperset(cdn.urls):
        # The stored secret signs for a new address, which must leave a trace as an update does.
        audit.record(actor, "cdn.test", existing, urls=cdn.urls)
    return _send_test(cdn)


def describe_test(warnings: list[str]) -> str:
    """What to tell the operator after a test that passed."""
    return "\n".join(["The CDN accepted the purge.", *(f"Warning: {one}" for one in warnings)])


def dependents(cdn: Cdn) -> Iterator[Dependent]:
    """What a forced removal affects."""
    if queued := cdn.purges.filter(state=Purge.State.QUEUED).count():
        yield Dependent(f"{counted(queued, 'unsent purge')} will be discarded.")
    for bucket in cdn.attachments.values_list("bucket", flat=True):
        yield Dependent(
            f"The bucket {bucket} is detached without a purge, so the CDN may serve its cached"
            " objects until they expire.",
            bucket,
        )


def _send_test(cdn: Cdn) -> list[str]:
    try:
        for url in cdn.urls:
            kinds.send(cdn, url, [Target(Purge.Scope.KEY, "", "objstore-purge-test")])
    except PurgeFailed as error:
        raise InvalidRequest(f"The test purge failed: {error}") from error
    return kinds.check(cdn)


def find(name: str) -> Cdn:
    """Raises `NoSuchEntity`."""
    cdn = Cdn.objects.filter(name=name).first() if _NAME.fullmatch(name) else None
    if cdn is None:
        raise NoSuchEntity(f"There is no CDN named {name}.")
    return cdn


def usable_by(tenant_id: object) -> QuerySet[Cdn]:
    """The CDNs to which a tenant's buckets may be attached."""
    return Cdn.objects.filter(Q(tenant=None) | Q(tenant=tenant_id)).order_by("name")


def job_subject(name: str, url_index: int) -> str:
    """Each URL has its own job, so that a dead server delays no other."""
    return f"{name}/{url_index}"


def status(cdn: Cdn) -> dict[str, Any]:
    """A CDN and its backlog, without its secrets."""
    return {
        "name": cdn.name,
        "kind": cdn.kind,
        "urls": cdn.urls,
        "resource_id": cdn.resource_id,
        "purge_by_tag": cdn.purge_by_tag,
        "domain": cdn.domain,
        "scheme": cdn.scheme,
        "port": cdn.port,
        "tenant": cdn.tenant.name if cdn.tenant else None,
        "buckets": cdn.attachments.count(),
        **purges.backlog(cdn=cdn),
    }


def _new(name: str, given: Definition) -> Cdn:
    if given.kind not in kinds.CLIENTS:
        raise InvalidArgument(f"The kind is one of {', '.join(kinds.CLIENTS)}.", field="kind")
    default_url = kinds.CLIENTS[given.kind].default_url
    cdn = Cdn(name=name, kind=given.kind, urls=[default_url] if default_url else [])
    _apply(cdn, given, Credentials(secret="", link_key=secrets.token_hex(32)))
    return cdn


def _apply(cdn: Cdn, given: Definition, stored: Credentials) -> None:
    if given.urls is not None:
        known = set(cdn.urls)
        cdn.urls = list(dict.fromkeys(_checked_url(url, cdn.kind) for url in given.urls))
        if stored.api_token and not given.api_token and not known.issuperset(cdn.urls):
            raise InvalidArgument(
                "Stored secrets are not sent to another server. Enter the API token again.",
                field="api_token",
            )
    if given.resource_id is not None:
        cdn.resource_id = given.resource_id.strip()
    if given.purge_by_tag is not None:
        cdn.purge_by_tag = given.purge_by_tag
    if given.domain is not None:
        cdn.domain = given.domain and host_names.parse(given.domain, "domain")
    if given.port is not None:
        cdn.port = given.port or None
    cdn.scheme = given.scheme or cdn.scheme
    if given.tenant is not None:
        cdn.tenant = accounts.find_tenant(given.tenant) if given.tenant else None
    attached = Bucket.objects.filter(pk__in=cdn.attachments.values("bucket_id"))
    if cdn.tenant and (other := attached.exclude(tenant=cdn.tenant).first()):
        raise InvalidArgument(f"Another tenant's bucket {other.name} is attached.", field="tenant")
    credentials = Credentials(
        secret=(given.secret or stored.secret).strip(),
        link_key=stored.link_key,
        api_token=(given.api_token or stored.api_token).strip(),
        api_key_id=(given.api_key_id or stored.api_key_id).strip(),
    )
    _check(cdn, credentials)
    cdn.secret = credentials.seal(cdn.id)


def _check(cdn: Cdn, credentials: Credentials) -> None:
    is_provider, label = cdn.kind not in SELF_HOSTED, cdn.get_kind_display()
    if not _SECRET.fullmatch(credentials.secret):
        raise InvalidArgument(
            "The secret has 32 to 256 characters of hex or Base64, as from `openssl rand -hex 32`.",
            field="secret",
        )
    if not 1 <= len(cdn.urls) <= (1 if is_provider else MAX_URLS):
        wanted = "one API URL" if is_provider else f"the URLs of 1 to {MAX_URLS} edge servers"
        raise InvalidArgument(f"{label} needs {wanted}.", field="urls")
    if cdn.purge_by_tag and cdn.kind != "cloudfront":
        raise InvalidArgument(
            f"Only CloudFront has this setting: {label} is always purged by tag.",
            field="purge_by_tag",
        )
    for name, value, pattern, is_needed, what in (
        ("resource_id", cdn.resource_id, _IDENTIFIER, is_provider, "resource id"),
        ("api_token", credentials.api_token, _TOKEN, is_provider, "API token"),
        ("api_key_id", credentials.api_key_id, _IDENTIFIER, cdn.kind == "cloudfront", "API key id"),
    ):
        if is_needed and not pattern.fullmatch(value):
            raise InvalidArgument(f"{label} needs a valid {what}.", field=name)
        if value and not is_needed:
            raise InvalidArgument(f"{label} takes no {what}.", field=name)


def _checked_url(text: str, kind: str) -> str:
    text = text.strip().rstrip("/")
    try:
        url = parse_url(text)
    except ValueError:
        url = parse_url("")
    if url.scheme not in ("http", "https") or not url.host or not _TOKEN.fullmatch(text):
        raise InvalidArgument("A URL starts with http:// or https:// and a host.", field="urls")
    if url.auth or url.query is not None or url.fragment is not None:
        raise InvalidArgument("A URL cannot have a password, query or fragment.", field="urls")
    if kind not in SELF_HOSTED and url.scheme == "http" and not _is_loopback(url.host):
        raise InvalidArgument("The API token may only be sent over https.", field="urls")
    return url.url


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host == "localhost"
