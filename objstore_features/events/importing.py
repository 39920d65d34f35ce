"""Carrying over a bucket's notification rules, and the webhook targets of a MinIO."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from functools import cache, partial
from typing import Any

from botocore.exceptions import ClientError

from buckets import control
from buckets.configuration.notifications import NotificationRule, Notifications, check_events
from buckets.values import BucketView
from objstore_core.base.errors import InvalidArgument, StoreError
from objstore_core.tenants.models import Tenant
from objstore_features.events import targets
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import Destination
from objstore_features.importing import minio_admin, settings
from objstore_features.importing.findings import NOTE, SETTING, Finding
from objstore_features.importing.minio_admin import Webhook
from objstore_features.replication.errors import reason_of
from objstore_features.replication.peers.remote_client import BadAnswer, RemoteClient

_ELEMENTS = {
    "QueueConfigurations": ("Queue", "QueueArn"),
    "TopicConfigurations": ("Topic", "TopicArn"),
    "LambdaFunctionConfigurations": ("CloudFunction", "LambdaFunctionArn"),
}


def carry(
    client: RemoteClient, bucket: BucketView, actor: str, *, is_dry: bool
) -> Iterator[Finding]:
    """Set the rules unless the bucket has some, and register the targets that they lack."""
    try:
        for problem, detail in _carry(client, bucket, actor, is_dry):
            yield problem, f"notifications: {detail}"
    except (StoreError, ClientError) as error:
        yield SETTING, f"notifications: {reason_of(error)}"


def _carry(client: RemoteClient, bucket: BucketView, actor: str, is_dry: bool) -> Iterator[Finding]:
    answer = settings.read(client, "get_bucket_notification_configuration", bucket.name)
    if "EventBridgeConfiguration" in answer:
        yield SETTING, "EventBridge is not supported."
    webhooks = cache(partial(minio_admin.webhooks, client))
    wanted: dict[str, NotificationRule] = {}
    for field, (element, arn_field) in _ELEMENTS.items():
        for given in answer.get(field, ()):
            if rule := (yield from _convert(given, element, given.get(arn_field, ""))):
                wanted[rule.id] = _resolve(rule, bucket, webhooks)
    if not wanted:
        return
    kept = bucket.configuration.get(Notifications)
    own = {rule.id: _meaning(rule) for rule in (kept.rules if kept else ())}
    if any(rule_id not in wanted or _meaning(wanted[rule_id]) != own[rule_id] for rule_id in own):
        yield SETTING, "The bucket here has different rules, which were kept."
        return
    if own.keys() == wanted.keys():
        return
    settings.require(bucket, "PutBucketNotificationConfiguration")
    usable: dict[str, bool] = {}
    for rule in wanted.values():
        if rule.target not in usable:
            usable[rule.target] = yield from _provide(rule, bucket, webhooks, actor, is_dry)
    rules = [rule for rule in wanted.values() if usable[rule.target]]
    document = Notifications(rules, bucket=bucket.name, owner=bucket.canonical_id)
    if len(rules) > len(own) and not is_dry:
        control.configure(bucket.id, document, actor=actor)


def _convert(
    given: dict[str, Any], element: str, arn: str
) -> Generator[Finding, None, NotificationRule | None]:
    events = []
    for event in given.get("Events", ()):
        try:
            check_events([event])
            events.append(event)
        except StoreError:
            yield SETTING, f"The event {event:.64} of the rule for {arn:.200} is not supported."
    listed = given.get("Filter", {}).get("Key", {}).get("FilterRules", ())
    filters = {one.get("Name", "").lower(): one.get("Value", "") for one in listed}
    prefix, suffix = filters.get("prefix", ""), filters.get("suffix", "")
    if arn.startswith("arn:minio:"):
        # MinIO matches keys against the pattern PREFIX*SUFFIX.
        prefix, suffix = prefix.rstrip("*"), suffix.lstrip("*")
        if "*" in prefix + suffix:
            yield SETTING, f"The rule for {arn:.200} has a * inside a filter, which is plain here."
    # MinIO's rules have no ids, and a later run must recognize them.
    content = json.dumps([arn, sorted(events), prefix, suffix])
    rule_id = given.get("Id") or hashlib.sha256(content.encode()).hexdigest()[:32]
    if not events:
        return None
    try:
        return NotificationRule(
            arn=arn, events=events, id=rule_id, prefix=prefix, suffix=suffix, element=element
        )
    except StoreError as error:
        yield SETTING, f"The rule for {arn:.200} was left out: {reason_of(error)}"
        return None


def _resolve(
    rule: NotificationRule, bucket: BucketView, webhooks: Callable[[], dict[str, Webhook]]
) -> NotificationRule:
    """A broker's rule must not go to the webhook that has the same name at MinIO."""
    if rule.broker_kind is None:
        return rule
    kinds = dict(targets.usable_by(bucket.canonical_id).values_list("name", "kind"))
    with suppress(StoreError, ClientError, BadAnswer):  # the key may lack admin rights
        if kinds.get(rule.target) == "webhook" and rule.target in webhooks():
            return rule.qualified()
    return targets.resolve(rule, kinds)


def _meaning(rule: NotificationRule) -> tuple[str, set[str], str, str]:
    return rule.target, set(rule.events), rule.prefix, rule.suffix


def _provide(
    rule: NotificationRule,
    bucket: BucketView,
    webhooks: Callable[[], dict[str, Webhook]],
    actor: str,
    is_dry: bool,
) -> Generator[Finding, None, bool]:
    """Whether the bucket can use the rule's target, after registering it if need be."""
    name = rule.target
    if targets.usable_by(bucket.canonical_id).filter(name=name).exists():
        return True
    is_webhook = rule.arn.startswith("arn:minio:") and rule.arn.endswith(":webhook")
    try:
        if EventTarget.objects.filter(name=name).exists():
            raise InvalidArgument("It belongs to another tenant.")
        if (webhook := webhooks().get(name) if is_webhook else None) is None:
            raise InvalidArgument(
                "Register it with `objstore events add NAME --url URL`, and import again."
            )
        destination = Destination(url=webhook.url, token=webhook.token)
        targets.check(name, "webhook", destination)
        if not is_dry:
            tenant = Tenant.objects.get(id=bucket.tenant_id).name
            targets.add(name, "webhook", destination, tenant=tenant, format="minio", actor=actor)
    except (StoreError, ClientError, BadAnswer) as error:
        yield SETTING, f"The rules for the missing target {name} were left out. {reason_of(error)}"
        return False
    if webhook.has_client_certificate:
        yield SETTING, f"The target {name} does not present its client certificate here."
    if webhook.is_from_variables and not webhook.token:
        yield (
            NOTE,
            f"MinIO does not show whether the target {name} has a token. If it does, give"
            " `objstore server` the same variables, or use"
            " `objstore events add NAME --url URL --update --token TOKEN`.",
        )
    return True
