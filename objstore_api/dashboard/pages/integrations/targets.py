"""Event targets: webhooks, Redis streams, Celery tasks and message brokers."""

from __future__ import annotations

from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.pages.integrations.base import (
    FormPage,
    Integration,
    ListPage,
    RemovalPage,
)
from objstore_api.dashboard.pages.integrations.forms import (
    IntegrationForm,
    SecretField,
    tenant_field,
)
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.wording import counted
from objstore_features.events.brokers.options import Option, options_of
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import Destination

_OWN_FIELDS = {
    "webhook": ("secret", "token"),
    "redis": ("stream",),
    "celery": ("task", "queue"),
    "nats": ("token",),
}
_EXAMPLE_URLS = {
    "webhook": "https://app.example.com/hooks/storage",
    "redis": "redis://:password@redis.example.com:6379/0",
    "celery": "amqp://user:password@broker.example.com:5672",
    "kafka": "kafka://one.example.com:9092,two.example.com:9092, or kafkas:// for TLS",
    "amqp": "amqp://broker.example.com:5672/vhost, or amqps:// for TLS",
    "nats": "nats://nats.example.com:4222, or tls:// for TLS",
    "mqtt": "mqtt://broker.example.com:1883, or mqtts:// for TLS",
}
# The secrets that can be removed, as messages call them.
_REMOVABLE = {
    "token": "token",
    "password": "password",
    "credentials": "credentials file",
    "client_key": "client key",
}


def _option_field(option: Option) -> forms.Field:
    common: dict[str, Any] = {
        "label": option.label,
        "help_text": option.help,
        "required": option.is_required,
    }
    if option.is_flag:
        return forms.BooleanField(**common)
    if option.choices:
        choices = [("", "Default"), *((one, one) for one in option.choices)]
        return forms.ChoiceField(choices=choices, **common)
    if option.is_file:
        return forms.CharField(widget=forms.Textarea({"rows": 3, "spellcheck": "false"}), **common)
    return SecretField(strip=False, **common) if option.is_secret else forms.CharField(**common)


class TargetForm(IntegrationForm):
    kinds = {
        "webhook": ("Webhook", "Sends each event as a signed HTTP POST."),
        "redis": ("Redis stream", "Appends each event to a stream."),
        "celery": ("Celery task", "Queues a task for each event, on Redis or RabbitMQ."),
        "kafka": ("Kafka", "Produces each event to a topic, keyed by its object."),
        "amqp": ("AMQP", "Publishes each event to an exchange, such as one of RabbitMQ."),
        "nats": ("NATS", "Publishes each event to a subject, with or without JetStream."),
        "mqtt": ("MQTT", "Publishes each event to a topic at QoS 1."),
    }
    headings = {"username": "Authentication", "ca_cert": "TLS"}
    test_note = "Test sends an s3:TestEvent"

    url = forms.CharField(label="URL", max_length=2048)
    secret = SecretField(
        label="Signing secret",
        required=False,
        strip=False,
        help_text="Leave it empty to have one generated. Until then, Test signs with a random one.",
    )
    token = SecretField(label="Bearer token", required=False, help_text="Optional.")
    remove_token = forms.BooleanField(label="Remove the stored token", required=False)
    stream = forms.CharField(initial=Destination.stream)
    task = forms.CharField(help_text="Such as app.tasks.on_upload.")
    queue = forms.CharField(initial=Destination.queue)
    format = forms.ChoiceField(label="Message format", choices=EventTarget.Format.choices)
    tenant = tenant_field("A shared target's receiver must check which bucket each event is from.")

    def adapt(self) -> None:
        self.drop("remove_token")  # a released field, added again below if a token is stored
        for names in _OWN_FIELDS.values():
            self.drop(*(name for name in names if name not in _OWN_FIELDS.get(self.kind, ())))
        self.fields.update(
            {name: _option_field(one) for name, one in options_of(self.kind).items()}
        )
        if self.kind == "nats":
            self._insert_after("password", "token", self.fields.pop("token"))
            self.fields["token"].label = "Token"
        self.fields["url"].help_text = f"Such as {_EXAMPLE_URLS[self.kind]}"
        if self.saved:
            self.initial = self.saved | self.saved["settings"]
            self.keep_if_empty("url", "secret")
            self.fields["url"].help_text = (
                f"It points to {self.saved['address']}, and is hidden because it may hold a"
                " password. A new server gets the queued events, and needs the token or password"
                " again."
            )
        for name, noun in _REMOVABLE.items():
            if self.initial.get(f"has_{name}"):
                self.keep_if_empty(name)
                remove = forms.BooleanField(label=f"Remove the stored {noun}", required=False)
                self._insert_after(name, f"remove_{name}", remove)

    def _insert_after(self, previous: str, name: str, field: forms.Field) -> None:
        order = list(self.fields)
        order.insert(order.index(previous) + 1, name)
        self.fields[name] = field
        self.order_fields(order)

    def clean(self) -> None:
        for name, noun in _REMOVABLE.items():
            if len(self.filled(name, f"remove_{name}")) == 2:
                self.add_error(name, f"Enter a new {noun} or remove the stored one, not both.")

    def test_body(self) -> Json:
        body = self.filled("url", "secret", "stream", "task", "queue", *_REMOVABLE)
        body |= {name: "" for name in _REMOVABLE if self.cleaned_data.get(f"remove_{name}")}
        for name, option in options_of(self.kind).items():
            if not option.is_secret:
                body[name] = self.cleaned_data[name]
        return body if self.saved else body | {"kind": self.kind}

    def body(self) -> Json:
        body = self.test_body() | self.filled("name", "format", "tenant")
        return {"tenant": ""} | body if self.saved else body


TARGETS = Integration(
    tab="targets",
    noun="event target",
    icon="webhook",
    purpose="A bucket's notification rules send events about its objects to these targets.",
    resource="event-targets",
    form=TargetForm,
)


@page("integrations/targets/", "integrations_targets")
class TargetListView(ListPage):
    integration = TARGETS

    def listing(self) -> Json:
        listing = super().listing()
        for row in listing["results"]:
            row["kind_label"] = EventTarget.Kind(row["kind"]).label
        return listing

    def post(self, request: HttpRequest) -> HttpResponse:
        if name := request.POST.get("retry"):
            events = self.api.post(f"event-targets/{name}/dead-letters/retry")["events"]
            return self.done(f"Queued {counted(events, 'event')} again.")
        return super().post(request)


@page("integrations/targets/new/", "integrations_targets_new")
@page("integrations/targets/<str:name>/edit/", "integrations_targets_edit")
class TargetFormView(FormPage):
    integration = TARGETS

    def added(self, created: Json, form: IntegrationForm) -> HttpResponse:
        if created["secret"] and not form.cleaned_data.get("secret"):
            return self.show("target_secret", title=f"Added {created['name']}", target=created)
        return super().added(created, form)


@page("integrations/targets/<str:name>/remove/", "integrations_targets_remove")
class TargetRemovalView(RemovalPage):
    integration = TARGETS
    needs_force = True
