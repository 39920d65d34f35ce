"""Event targets, dead letters, a bucket's notification rules, and its event feed."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from buckets.configuration.notifications import (
    MAX_RULES,
    PATTERNS,
    NotificationRule,
    Notifications,
    target_arn,
)
from buckets.values import BucketView
from objstore_api.rest.configuration import Change, Json, Storage, part
from objstore_api.rest.integrations import (
    ConnectionResultSerializer,
    DependentsSerializer,
    TrialSerializer,
    dependents_response,
)
from objstore_api.rest.pagination import PageQuery, page_of, paginate
from objstore_api.rest.router import route
from objstore_api.rest.serializers import Shape, Text
from objstore_api.rest.views import ApiView, DataView, call
from objstore_features.events import delivery, replay, targets
from objstore_features.events.brokers.options import OPTIONS, Option
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import Destination


def _option_field(option: Option) -> serializers.Field[Any, Any, Any, Any]:
    help_text = f"{option.help} For {', '.join(option.kinds)}."
    if option.is_flag:
        return serializers.BooleanField(required=False, help_text=help_text)
    if option.choices:
        help_text += f" One of {', '.join(option.choices)}."
    return serializers.CharField(
        required=False,
        allow_blank=True,
        max_length=option.max_length,
        trim_whitespace=option.is_file or not option.is_secret,
        help_text=help_text,
    )


class BrokerOptionsSerializer(Shape):
    def get_fields(self) -> dict[str, serializers.Field[Any, Any, Any, Any]]:
        return super().get_fields() | {name: _option_field(one) for name, one in OPTIONS.items()}


class DestinationSerializer(BrokerOptionsSerializer):
    kind = serializers.ChoiceField(EventTarget.Kind.values, default="webhook")
    url = serializers.CharField(max_length=2048)
    tenant = serializers.CharField(default=None, allow_null=True, help_text="Default: all tenants.")
    secret = Text(required=False, max_length=256, help_text="Of a webhook; generated if omitted.")
    token = serializers.CharField(
        required=False, max_length=4096, help_text="Of a webhook or NATS."
    )
    format = serializers.ChoiceField(EventTarget.Format.values, required=False)
    stream = serializers.CharField(required=False, max_length=256)
    task = serializers.CharField(required=False, max_length=256)
    queue = serializers.CharField(required=False, max_length=256)


class NewEventTargetSerializer(DestinationSerializer):
    name = serializers.CharField(max_length=64)


class DestinationChangeSerializer(BrokerOptionsSerializer):
    url = serializers.CharField(required=False, max_length=2048)
    secret = Text(required=False, max_length=256, help_text="Signs a webhook's requests.")
    token = serializers.CharField(
        required=False, allow_blank=True, max_length=4096, help_text="Empty for none."
    )
    stream = serializers.CharField(required=False, max_length=256)
    task = serializers.CharField(required=False, max_length=256)
    queue = serializers.CharField(required=False, max_length=256)


class EventTargetChangeSerializer(DestinationChangeSerializer):
    tenant = serializers.CharField(required=False, allow_blank=True, help_text="Empty for all.")
    format = serializers.ChoiceField(EventTarget.Format.values, required=False)


class EventTargetTrialSerializer(TrialSerializer, DestinationChangeSerializer):
    kind = serializers.ChoiceField(
        EventTarget.Kind.values, default="webhook", help_text="Of a new target."
    )


class EventTargetSerializer(Shape):
    name = Text()
    kind = Text()
    format = Text()
    arn = Text()
    tenant = Text(allow_null=True)
    address = Text()
    queued = serializers.IntegerField()
    dead_letters = serializers.IntegerField()
    failing = serializers.IntegerField(help_text="Queued events that are being retried.")
    lag_s = serializers.FloatField()
    last_error = Text(allow_blank=True)
    secret = Text(required=False, allow_null=True, help_text="Only when the target is saved.")
    settings = serializers.DictField(
        required=False,
        help_text="When one target is read: stream, task, queue, has_token and a broker's options."
        " A secret option NAME appears as has_NAME.",
    )
    warning = Text(required=False, help_text="When a target for all tenants is saved.")

    def to_representation(self, instance: EventTarget) -> Json:
        return delivery.status(instance)


class DeadLetterSerializer(Shape):
    id = serializers.IntegerField()
    record = serializers.JSONField()
    attempts = serializers.IntegerField()
    since = serializers.DateTimeField()
    last_error = Text()


class EventCountSerializer(Shape):
    events = serializers.IntegerField()


class RemoveTargetQuery(Shape):
    force = serializers.BooleanField(default=False)


class NotificationRuleSerializer(Shape):
    id = Text(required=False)
    target = serializers.CharField(help_text="The name of an event target.")
    events = serializers.ListField(child=serializers.ChoiceField(PATTERNS), min_length=1)
    prefix = Text(required=False, allow_blank=True)
    suffix = Text(required=False, allow_blank=True)


class NotificationsSerializer(Shape):
    rules = serializers.ListField(child=NotificationRuleSerializer(), max_length=MAX_RULES)


class EventPageSerializer(Shape):
    results = serializers.ListField(child=serializers.JSONField(), help_text="S3 event records.")
    next_cursor = Text(help_text="Poll with it, also after an empty page.")
    has_more = serializers.BooleanField()


def _save(name: str, given: Json, actor: str, *, update: bool) -> Json:
    kind, tenant = given.pop("kind"), given.pop("tenant")
    style = given.pop("format", None)
    target, secret = targets.add(
        name, kind, Destination(**given), tenant=tenant, format=style, update=update, actor=actor
    )
    saved = delivery.status(target) | {"secret": secret or None}
    warning = targets.sharing_warning(target)
    return saved | {"warning": warning} if warning else saved


@route("event-targets")
class EventTargetListView(ApiView):
    @extend_schema(
        summary="List event targets",
        parameters=[PageQuery],
        responses=page_of(EventTargetSerializer),
    )
    def get(self, request: Request) -> Response:
        """The targets, with their backlog."""
        return paginate(
            EventTarget.objects.all(), EventTargetSerializer, self.query(PageQuery), "name"
        )

    @extend_schema(request=NewEventTargetSerializer, responses={201: EventTargetSerializer})
    def post(self, request: Request) -> Response:
        """Register an event target."""
        given = self.body(NewEventTargetSerializer)
        return Response(
            _save(given.pop("name"), given, self.identity.actor, update=False), status=201
        )


@route("event-targets/<str:name>")
class EventTargetView(ApiView):
    @extend_schema(summary="Describe an event target", responses=EventTargetSerializer)
    def get(self, request: Request, name: str) -> Response:
        """One target, with its backlog."""
        target = targets.find(name)
        return Response(delivery.status(target) | {"settings": targets.public_settings(target)})

    @extend_schema(
        summary="Redefine an event target",
        request=DestinationSerializer,
        responses=EventTargetSerializer,
    )
    def put(self, request: Request, name: str) -> Response:
        """Redefine a target. It keeps its queue, and its tenant, its format and a webhook's
        secret and token unless they are given."""
        return Response(
            _save(name, self.body(DestinationSerializer), self.identity.actor, update=True)
        )

    @extend_schema(
        summary="Change an event target",
        request=EventTargetChangeSerializer,
        responses=EventTargetSerializer,
    )
    def patch(self, request: Request, name: str) -> Response:
        """Change the given settings. The target keeps the others, and its queue."""
        given = self.body(EventTargetChangeSerializer)
        return Response(delivery.status(targets.change(name, **given, actor=self.identity.actor)))

    @extend_schema(parameters=[RemoveTargetQuery], responses={204: None})
    def delete(self, request: Request, name: str) -> Response:
        """Remove an event target. `force` is needed while it has rules or undelivered events."""
        targets.remove(name, **self.query(RemoveTargetQuery), actor=self.identity.actor)
        return Response(status=204)


@route("event-targets/<str:name>/test")
class EventTargetTestView(ApiView):
    @extend_schema(request=None, responses={204: None})
    def post(self, request: Request, name: str) -> Response:
        """Send a test event now."""
        targets.send_test(name)
        return Response(status=204)


@route("event-targets/<str:name>/dependents")
class EventTargetDependentsView(ApiView):
    @extend_schema(summary="List what depends on an event target", responses=DependentsSerializer)
    def get(self, request: Request, name: str) -> Response:
        """What its removal would affect, and what prevents that."""
        return dependents_response(targets.dependents(targets.find(name)))


@route("connection-tests/event-targets")
class EventTargetTrialView(ApiView):
    @extend_schema(
        summary="Test an event target's settings",
        request=EventTargetTrialSerializer,
        responses=ConnectionResultSerializer,
    )
    def post(self, request: Request) -> Response:
        """Send a test event from the console's host. Nothing is saved."""
        given = self.body(EventTargetTrialSerializer)
        targets.test_settings(**given, actor=self.identity.actor)
        return Response({"detail": "The target accepted a test event."})


@route("event-targets/<str:name>/failing")
class FailingEventListView(ApiView):
    @extend_schema(
        summary="List an event target's failing events",
        parameters=[PageQuery],
        responses=page_of(DeadLetterSerializer),
    )
    def get(self, request: Request, name: str) -> Response:
        """The events that are being retried. Each holds back the later ones of its key."""
        events = delivery.failing(targets.find(name))
        return paginate(events, DeadLetterSerializer, self.query(PageQuery))


@route("event-targets/<str:name>/dead-letters")
class DeadLetterListView(ApiView):
    @extend_schema(
        summary="List an event target's dead letters",
        parameters=[PageQuery],
        responses=page_of(DeadLetterSerializer),
    )
    def get(self, request: Request, name: str) -> Response:
        """The events that were given up."""
        dead = targets.find(name).delivery_set.filter(dead=True)
        return paginate(dead, DeadLetterSerializer, self.query(PageQuery))

    @extend_schema(responses={200: EventCountSerializer})
    def delete(self, request: Request, name: str) -> Response:
        """Discard an event target's dead letters."""
        events = targets.find(name).delivery_set.all()
        return Response({"events": delivery.discard(events, name, self.identity.actor)})


@route("event-targets/<str:name>/dead-letters/retry")
class DeadLetterRetryView(ApiView):
    @extend_schema(request=None, responses=EventCountSerializer)
    def post(self, request: Request, name: str) -> Response:
        """Queue the dead letters again."""
        events = targets.find(name).delivery_set.all()
        return Response({"events": delivery.retry(events, name, self.identity.actor)})


@route("buckets/<str:bucket>/events")
class BucketEventListView(DataView):
    @extend_schema(
        summary="Replay a bucket's events", parameters=[PageQuery], responses=EventPageSerializer
    )
    def get(self, request: Request, bucket: str) -> Response:
        """Replay events from a cursor, from `now`, or from the oldest that is kept."""
        return Response(asdict(call(replay.read, self.requester, bucket, **self.query(PageQuery))))


def _read_rules(bucket: BucketView) -> Json:
    return NotificationsSerializer(
        bucket.configuration.get(Notifications) or Notifications([])
    ).data


def _write_rules(change: Change, given: Json) -> BucketView:
    rules = [
        NotificationRule(arn=target_arn(rule.pop("target")), **rule) for rule in given["rules"]
    ]
    wanted = Notifications(rules)
    return call(targets.configure, change.who, change.bucket, wanted, change.precondition)


part(
    "notifications",
    NotificationsSerializer,
    Storage(_read_rules, _write_rules, lambda change: _write_rules(change, {"rules": []})),
    "GetBucketNotificationConfiguration",
    title="notification rules",
)
