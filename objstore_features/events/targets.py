"""Registering event targets, and pointing a bucket's rules at them."""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Collection, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import asdict, replace
from importlib import import_module
from typing import Any

from django.db import IntegrityError, transaction
from django.db.models import Q, QuerySet
from urllib3.util import parse_url

from buckets.configuration.audit import BucketAudit
from buckets.configuration.notifications import BROKER_KINDS, NotificationRule, Notifications
from buckets.models import Bucket, BucketDocument
from buckets.values import BucketView
from objects.access import authorization
from objects.access.requester import Requester
from objects.engine import bucket_changes
from objects.engine.bucket_changes import Precondition
from objects.store import Store
from objstore_core.base import clock
from objstore_core.base.errors import (
    BadFormat,
    ConfigurationError,
    DeleteConflict,
    EntityAlreadyExists,
    InvalidArgument,
    InvalidRequest,
    NoSuchEntity,
)
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_core.django_helpers.dependents import Dependent
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants import accounts, audit
from objstore_core.tenants.keyring import keyring
from objstore_features.events import fan_out
from objstore_features.events.brokers.options import OPTIONS, options_of
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import SENDERS, Destination, Send, SendFailed

_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,63}")
# Its modules are imported on demand, because every gateway loads this one.
_HAS_AUDIT_RECORDS = """
SELECT 1 FROM audit_trail t WHERE document ->> 'event_target' = %s
   AND (EXISTS (SELECT FROM audit_record WHERE trail_id = t.id)
        OR EXISTS (SELECT FROM audit_chain WHERE trail_id = t.id AND delivered < length))
"""
_BROKERS = "objstore_features.events.brokers"
# These decide who gets a target's credentials.
_PEER_FIELDS = ("url", "ca_cert", "tls_skip_verify")
# The secrets that a server receives. The others only sign.
SENT_SECRETS = ("token", "password")
_REDIS_SCHEMES = ("redis", "rediss", "unix")
_SCHEMES = {
    "webhook": ("http", "https"),
    "redis": _REDIS_SCHEMES,
    "celery": (*_REDIS_SCHEMES, "amqp", "amqps"),
}


def add(
    name: str,
    kind: str,
    destination: Destination,
    *,
    tenant: str | None = None,
    format: str | None = None,
    update: bool = False,
    may_drop_token: bool = False,
    actor: str,
) -> tuple[EventTarget, str]:
    """Register a target, or with `update` redefine one and keep its queue. Sends nothing.

    Also returns a webhook's signing secret, which is generated unless it is given. A webhook
    that moves to another server needs its token again, or with `may_drop_token` loses it.
    """
    check(name, kind, destination)
    target = find(name) if update else EventTarget(name=name)
    if update and kind == target.kind == "webhook" and not destination.token:
        _require_secrets(target, destination, ["token"] if may_drop_token else [])
        if not _is_redirected(target, destination):
            destination = replace(destination, token=_destination(target).token)
    target.kind, target.address = kind, _checked_host(kind, destination)
    if format is not None and format not in EventTarget.Format.values:
        raise InvalidArgument(f"The format is one of {', '.join(EventTarget.Format.values)}.")
    target.format = format or target.format
    if tenant:
        target.tenant = accounts.find_tenant(tenant)
    if kind == "webhook" and not destination.secret:
        kept = _destination(target).secret if update else ""
        destination = replace(destination, secret=kept or secrets.token_urlsafe(32))
    _seal(target, destination)
    try:
        with transaction.atomic():
            fan_out.start()
            target.save()
            audit.record(
                actor,
                "event_target.update" if update else "event_target.add",
                name,
                kind=kind,
                address=target.address,
            )
    except IntegrityError:
        raise EntityAlreadyExists(f"There is already an event target named {name}.") from None
    return target, destination.secret


@transaction.atomic
def change(
    name: str, *, tenant: str | None = None, format: str | None = None, actor: str, **changes: Any
) -> EventTarget:
    """Change only what is given. `changes` are fields of `Destination`.

    An empty `tenant` opens the target to all tenants, and an empty `token` removes the token.
    """
    target = EventTarget.objects.select_for_update(no_key=True).get(pk=find(name).pk)
    destination = replace(_destination(target), **changes)
    _require_secrets(target, destination, changes)
    target.address = _checked_host(target.kind, destination)
    target.format = format or target.format
    if tenant is not None:
        owner = accounts.find_tenant(tenant) if tenant else None
        if owner and owner != target.tenant:
            for bucket in _senders(name):
                if bucket.tenant_id != owner.id:
                    raise InvalidArgument(
                        f"Another tenant's bucket {bucket} sends events to this target.",
                        field="tenant",
                    )
        target.tenant = owner
    _seal(target, destination)
    target.save()
    audit.record(actor, "event_target.update", name, kind=target.kind, address=target.address)
    return target


def settings(target: EventTarget) -> dict[str, Any]:
    """The fields of its `Destination`, including the secrets, without other brokers' options."""
    foreign = OPTIONS.keys() - options_of(target.kind).keys()
    fields = asdict(_destination(target))
    return {name: value for name, value in fields.items() if name not in foreign}


def public_settings(target: EventTarget) -> dict[str, object]:
    """The settings that hold no secret. The URL may hold one, in any of its parts."""
    try:
        destination = _destination(target)
    except BadFormat:  # sealed with a lost master key; the target can still be shown and removed
        return {}
    shown = {name: getattr(destination, name) for name in ("stream", "task", "queue")}
    for name, option in options_of(target.kind).items():
        value = getattr(destination, name)
        shown |= {f"has_{name}": bool(value)} if option.is_secret else {name: value}
    return shown | {"has_token": bool(destination.token)}


def check(name: str, kind: str, destination: Destination) -> None:
    """Raise `InvalidArgument` unless these make a valid target."""
    if not _NAME.fullmatch(name):
        raise InvalidArgument("A target's name has 1 to 64 letters, digits and characters from ._-")
    _checked_host(kind, destination)


def sharing_warning(target: EventTarget) -> str | None:
    """What an operator must know about a target that all tenants may use."""
    if target.tenant_id is not None:
        return None
    return (
        f"Every tenant may send events to the target {target.name}, so its receiver must check"
        " which bucket each event is from."
    )


def find(name: str) -> EventTarget:
    target = EventTarget.objects.filter(name=name).first() if _NAME.fullmatch(name) else None
    if target is None:
        raise NoSuchEntity(f"There is no event target named {name}.")
    return target


def usable_by(canonical_id: str) -> QuerySet[EventTarget]:
    """The targets that a tenant's buckets may name."""
    return EventTarget.objects.filter(Q(tenant=None) | Q(tenant__canonical_id=canonical_id))


@transaction.atomic
def remove(name: str, *, force: bool = False, actor: str) -> None:
    """Without `force`, refused while rules name the target or it has undelivered events."""
    target = find(name)
    if not force:
        if bucket := next(_senders(name), None):
            raise DeleteConflict(f"The bucket {bucket} sends events to this target.")
        if target.delivery_set.exists():
            raise DeleteConflict("The target has undelivered events; force discards them.")
        if statements.one(_HAS_AUDIT_RECORDS, name):
            raise DeleteConflict("Audit records are waiting for this target.")
    target.delete()
    audit.record(actor, "event_target.remove", name)


def dependents(target: EventTarget) -> Iterator[Dependent]:
    """What a forced removal affects."""
    if events := target.delivery_set.count():
        yield Dependent(f"{counted(events, 'undelivered event')} will be discarded.")
    for bucket in _senders(target.name):
        yield Dependent(f"The bucket {bucket} will no longer send events here.", bucket.name)


def connect(target: EventTarget) -> AbstractContextManager[Send]:
    return _sender(f"event target {target.name}", target.kind, _destination(target))


def connect_durably(target: EventTarget) -> AbstractContextManager[Send]:
    """Like `connect`, but a message fails unless the broker keeps it for somebody."""
    if target.kind not in BROKER_KINDS:
        return connect(target)
    destination = replace(_destination(target), jetstream=target.kind == "nats")
    sender: AbstractContextManager[Send] = import_module(f"{_BROKERS}.connections").sender(
        f"event target {target.name}", target.kind, destination, must_be_stored=True
    )
    return sender


def send_test(name: str) -> None:
    """Send an `s3:TestEvent` now; `InvalidRequest` says why that failed."""
    _send_test(connect(find(name)))


def test_settings(existing: str | None, kind: str, *, actor: str, **given: Any) -> None:
    """`send_test` for a new target, or an existing one with these changes, without saving it."""
    target = find(existing) if existing else None
    stored = _destination(target) if target else Destination(url="")
    if target is None and kind == "webhook":
        stored = replace(stored, secret=secrets.token_hex())
    kind, destination = target.kind if target else kind, replace(stored, **given)
    address = _checked_host(kind, destination)
    if target and any(getattr(destination, name) != getattr(stored, name) for name in _PEER_FIELDS):
        _require_secrets(target, destination, given)
        # Stored keys sign for a new peer, which must leave a trace as an update does.
        audit.record(actor, "event_target.test", target.name, address=address)
    _send_test(_sender(f"event target at {address}", kind, destination))


def _is_redirected(target: EventTarget, new: Destination) -> bool:
    """Whether `new` has another scheme, or a server that the target does not have."""
    servers = set(_checked_host(target.kind, new).split(","))
    schemes = {one.url.partition("://")[0] for one in (_destination(target), new)}
    return len(schemes) > 1 or not servers.issubset(target.address.split(","))


def _require_secrets(target: EventTarget, new: Destination, given: Collection[str]) -> None:
    stored = _destination(target)
    for name in SENT_SECRETS:
        if getattr(stored, name) and name not in given and _is_redirected(target, new):
            raise InvalidArgument(
                f"Stored secrets are not sent to another server. Enter the {name} again, or"
                " remove it.",
                field=name,
            )


def _sender(name: str, kind: str, destination: Destination) -> AbstractContextManager[Send]:
    if kind not in BROKER_KINDS:
        return SENDERS[kind](name, destination)
    connections = import_module(f"{_BROKERS}.connections")
    sender: AbstractContextManager[Send] = connections.sender(name, kind, destination)
    return sender


def _send_test(connection: AbstractContextManager[Send]) -> None:
    try:
        with connection as send:
            send(
                {
                    "Service": "objstore",
                    "Event": "s3:TestEvent",
                    "Time": clock.now().isoformat(),
                    "Records": [],
                }
            )
    except SendFailed as error:
        raise InvalidRequest(f"The test event was not delivered: {error}") from error


async def configure(
    store: Store,
    who: Requester,
    name: str,
    notifications: Notifications,
    precondition: Precondition | None = None,
) -> BucketView:
    """Replace a bucket's rules. An empty list removes them."""
    found = await authorization.authorize(store, who, "PutBucketNotificationConfiguration", name)

    def apply(bucket: BucketView) -> None:
        usable = dict(usable_by(bucket.canonical_id).values_list("name", "kind"))
        rules = [resolve(rule, usable) for rule in notifications.rules]
        if unknown := {rule.target for rule in rules} - usable.keys():
            raise InvalidArgument(
                f"No event target named {min(unknown)} is registered for this tenant."
            )
        if notifications.rules:
            owned = Notifications(rules, bucket=bucket.name, owner=bucket.canonical_id)
            bucket_changes.configure(found, owned)
        else:
            bucket_changes.unconfigure(found, Notifications)

    return await bucket_changes.change(store, found, apply, precondition)


def resolve(rule: NotificationRule, kinds: Mapping[str, str]) -> NotificationRule:
    """Decide whether MinIO's NAME:KIND means the target NAME.KIND or NAME.

    `kinds` has the usable targets by name. NAME never stands in for another kind of broker.
    """
    qualified, kind = rule.qualified(), kinds.get(rule.target)
    is_fitting = kind is not None and (kind == rule.broker_kind or kind not in BROKER_KINDS)
    return rule if is_fitting and qualified.target not in kinds else qualified


def _senders(name: str) -> Iterator[Bucket]:
    """The buckets that have a rule for this target, or send it their audit trail."""
    for audited in BucketDocument.objects.filter(kind=BucketAudit.KIND, body__contains=name):
        if BucketAudit.loads(audited.body, "").event_target == name:
            yield audited.bucket
    rows = BucketDocument.objects.filter(kind=Notifications.KIND, body__contains=name)
    for row in rows.select_related("bucket"):
        if any(rule.target == name for rule in Notifications.loads(row.body).rules):
            yield row.bucket


def _seal(target: EventTarget, destination: Destination) -> None:
    sealed = asdict(destination)
    for name in ("token", *OPTIONS):
        if not sealed[name]:
            del sealed[name]  # workers of the previous release do not know the field
    target.secret = keyring().seal_column(
        sealed_column(EventTarget, "secret"), json.dumps(sealed), target.id
    )


def _destination(target: EventTarget) -> Destination:
    opened = keyring().open_column(sealed_column(EventTarget, "secret"), target.secret, target.id)
    return Destination(**json.loads(opened))


def _checked_host(kind: str, destination: Destination) -> str:
    for name, option in OPTIONS.items():
        if getattr(destination, name) and kind not in option.kinds:
            raise InvalidArgument(
                f"The option {name} does not apply to {kind} targets.", field=name
            )
    if kind in BROKER_KINDS:
        return str(import_module(f"{_BROKERS}.validation").checked_address(kind, destination))
    scheme = destination.url.partition("://")[0]
    if scheme not in _SCHEMES[kind]:
        raise InvalidArgument(f"The URL must start with {'://, '.join(_SCHEMES[kind])}://.")
    token = destination.token
    if token and not (kind == "webhook" and token.isascii() and token.isprintable()):
        raise InvalidArgument("Only a webhook or NATS has a token, which is printable ASCII.")
    if kind == "celery" and not destination.task:
        raise InvalidArgument("A Celery target needs the name of a task.")
    try:
        if scheme in _REDIS_SCHEMES:
            address = RedisAddress.parse(destination.url)
            host: str | None = address.socket_path or f"{address.host}:{address.port}"
        else:
            host = parse_url(destination.url).netloc
    except ConfigurationError as error:
        raise InvalidArgument(error.message.replace("REDIS_URL", "The URL")) from None
    except ValueError:
        host = None
    if not host or not host.isprintable():
        raise InvalidArgument("The URL has no valid host.")
    return host
