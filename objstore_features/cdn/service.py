"""What a bucket's users do: attach it to a CDN, purge it, and sign edge URLs.

A CDN publishes a bucket as a website does, so these need the rights to its website settings.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Any

from buckets.values import BucketView
from objects.access import authorization
from objects.access.absence import authorize_existing
from objects.access.parameters import NO_PARAMETERS
from objects.access.requester import Requester
from objects.engine import bucket_changes
from objects.metadata.found import Found
from objects.services.presign import MAX_EXPIRES_S, PresignedUrl
from objects.store import Store
from objects.values.envelope import SSE_C
from objstore_core.base import clock
from objstore_core.base.errors import (
    AccessDenied,
    EntityAlreadyExists,
    InvalidArgument,
    InvalidRequest,
    NoSuchConfiguration,
)
from objstore_core.base.names import check_key
from objstore_core.tenants import audit
from objstore_core.tenants.principal import SYSTEM
from objstore_features.cdn import consumer, host_names, links, purges, registry
from objstore_features.cdn.credentials import Credentials
from objstore_features.cdn.models import Attachment, Cdn
from objstore_features.cdn.origin import MAX_TTL_S

DEFAULT_TTL_S = 3600
MAX_PURGE_PATHS = 1000

# Sees the present attachment under the bucket's lock, and raises to prevent a change.
Precondition = Callable[[Attachment | None], None]


async def get(store: Store, who: Requester, bucket: str) -> Attachment:
    """Raises `NoSuchConfiguration` if the bucket is not attached."""
    found = await authorization.authorize(store, who, "GetBucketWebsite", bucket)
    assert found.bucket is not None
    return await store.ask(_attached, found.bucket)


async def attach(
    store: Store,
    who: Requester,
    bucket: str,
    *,
    cdn: str,
    host: str = "",
    ttl_s: int = DEFAULT_TTL_S,
    precondition: Precondition | None = None,
) -> Attachment:
    """Attach the bucket, or change its attachment. Without `host`, it keeps the name that it has
    on this CDN or gets `BUCKET.DOMAIN`. Only an operator can choose another name.
    """
    found = await authorization.authorize(store, who, "PutBucketWebsite", bucket)
    if not 0 <= ttl_s <= MAX_TTL_S:
        raise InvalidArgument(f"The lifetime is 0 to {MAX_TTL_S} seconds.", field="ttl_s")
    may_choose = who.is_operator or found.caller is SYSTEM

    def save() -> Attachment:
        with bucket_changes.changing(found) as view:
            old = _locked(view, precondition)
            chosen = next((c for c in registry.usable_by(view.tenant_id) if c.name == cdn), None)
            if chosen is None:
                raise InvalidArgument(f"This tenant has no CDN named {cdn}.", field="cdn")
            name = _host_for(view, chosen, host, old, may_choose)
            consumer.release_deleted_buckets()
            if Attachment.objects.filter(host=name).exclude(pk=view.id).exists():
                raise EntityAlreadyExists(f"Another bucket has the host name {name}.")
            new = Attachment(bucket_id=view.id, bucket=bucket, cdn=chosen, host=name, ttl_s=ttl_s)
            new.save()
            if old is not None and (old.cdn, old.host, old.ttl_s) != (chosen, name, ttl_s):
                purges.add_bucket(old, "attachment changed")
            if old is None or (old.cdn, old.host) != (chosen, name):
                # Copies under this name may remain from a CDN that was removed without purging.
                purges.add_bucket(new, "attached")
            _audit(found, "bucket.cdn.attach", cdn=cdn, host=name, ttl_s=ttl_s)
            return new

    return await store.control(save)


async def detach(
    store: Store, who: Requester, bucket: str, precondition: Precondition | None = None
) -> None:
    """Stop serving the bucket through its CDN, and purge it there."""
    found = await authorization.authorize(store, who, "DeleteBucketWebsite", bucket)

    def delete() -> None:
        with bucket_changes.changing(found) as view:
            if old := _locked(view, precondition):
                purges.add_bucket(old, "detached")
                _audit(found, "bucket.cdn.detach", cdn=old.cdn.name, host=old.host)
                old.delete()

    await store.control(delete)


async def purge(
    store: Store,
    who: Requester,
    bucket: str,
    *,
    keys: Sequence[str] = (),
    prefixes: Sequence[str] = (),
) -> None:
    """Queue a purge of keys and prefixes, or of the whole bucket if there are none."""
    found = await authorization.authorize(store, who, "PutBucketWebsite", bucket)
    if len(keys) + len(prefixes) > MAX_PURGE_PATHS:
        raise InvalidArgument(f"A purge names at most {MAX_PURGE_PATHS} keys and prefixes.")
    for path in (*keys, *filter(None, prefixes)):
        check_key(path)
    paths, folders = _with_url_spellings(keys, prefixes if keys or prefixes else [""])

    def queue() -> None:
        with bucket_changes.changing(found) as view:
            consumer.lock()
            attachment = _attached(view)
            purges.add_keys(attachment, dict.fromkeys(paths, "manual"))
            purges.add_prefixes(attachment, folders, "manual")
            _audit(found, "bucket.cdn.purge", keys=len(keys), prefixes=len(prefixes))

    await store.control(queue)


async def sign_url(
    store: Store, who: Requester, bucket: str, key: str, *, expires_s: int
) -> PresignedUrl:
    """An edge URL for a key that the requester may read now, and for as long as it may."""
    found, view, version = await authorize_existing(
        store, who, "GetObject", bucket, key, NO_PARAMETERS
    )
    caller, now = found.caller, int(clock.timestamp())
    if caller is None or caller is SYSTEM:
        raise AccessDenied("Signing needs a user's credential.")
    if not 1 <= expires_s <= MAX_EXPIRES_S:
        raise InvalidArgument(f"A URL lasts 1 to {MAX_EXPIRES_S} seconds.", argument_name="expires")
    if version.encryption is not None and version.encryption.mode == SSE_C:
        raise InvalidRequest("A CDN cannot serve an object that is encrypted with SSE-C.")
    expires = now + expires_s
    if caller.expires_at is not None:
        expires = min(expires, int(caller.expires_at.timestamp()))
    attachment = await store.ask(_attached, view)
    cdn, host = attachment.cdn, attachment.host
    credentials = Credentials.open(cdn.id, bytes(cdn.secret))
    target = links.target(credentials, view.id, host, key, links.Link(caller.key_id, now, expires))
    return PresignedUrl(
        cdn.public_url(host) + target, "GET", datetime.fromtimestamp(expires, UTC), {}
    )


def describe(attachment: Attachment) -> dict[str, Any]:
    """An attachment as the APIs show it."""
    return {
        "cdn": attachment.cdn.name,
        "host": attachment.host,
        "ttl_s": attachment.ttl_s,
        "url": attachment.cdn.public_url(attachment.host) + "/",
    }


def _with_url_spellings(
    keys: Sequence[str], prefixes: Sequence[str]
) -> tuple[list[str], list[str]]:
    """Other CDNs take `/a.jpg` and `/a/*`. Those are valid keys too, so purge both meanings."""

    def spellings(paths: Sequence[str]) -> list[str]:
        return list(dict.fromkeys([*paths, *(path.removeprefix("/") for path in paths)]))

    wildcards = [key.partition("*")[0] for key in keys if "*" in key]
    return spellings(keys), spellings([*prefixes, *wildcards])


def _find(bucket: BucketView) -> Attachment | None:
    return Attachment.objects.filter(pk=bucket.id).select_related("cdn").first()


def _attached(bucket: BucketView) -> Attachment:
    attachment = _find(bucket)
    if attachment is None:
        raise NoSuchConfiguration("The bucket is not attached to a CDN.")
    return attachment


def _locked(bucket: BucketView, precondition: Precondition | None) -> Attachment | None:
    consumer.lock()
    attachment = _find(bucket)
    if precondition is not None:
        precondition(attachment)
    return attachment


def _host_for(
    bucket: BucketView, cdn: Cdn, wanted: str, old: Attachment | None, may_choose: bool
) -> str:
    """The store cannot tell who owns a DNS name, so tenants get only names that are theirs."""
    kept = old.host if old is not None and old.cdn == cdn else ""
    standard = f"{bucket.name}.{cdn.domain}" if cdn.domain else ""
    if not (wanted or kept or standard):
        raise InvalidArgument(
            "This CDN has no domain, so an operator must give the host name.", field="host"
        )
    host = host_names.parse(wanted or kept or standard, "host")
    if host == kept:
        return host
    # The bucket `a.b` under `example.net` would get a name of the domain `b.example.net`.
    domains = Cdn.objects.filter(domain__endswith=f".{cdn.domain}").values_list("domain", flat=True)
    is_free = host == standard and not any(f".{host}".endswith(f".{one}") for one in domains)
    if not (is_free or may_choose):
        raise AccessDenied(f"Only an operator can give a bucket the host name {host}.")
    host_names.require_not_the_stores(host, bucket.name)
    return host


def _audit(found: Found, action: str, **detail: Any) -> None:
    assert found.bucket is not None
    actor = bucket_changes.actor_of(found)
    audit.record(actor, action, found.bucket.name, tenant_id=found.bucket.tenant_id, **detail)
