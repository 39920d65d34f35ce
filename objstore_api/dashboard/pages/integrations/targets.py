"""Event targets: webhooks, Redis streams and Celery tasks."""

from __future__ import annotations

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
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import Destination

_OWN_FIELDS = {
    "webhook": ("secret", "token", "remove_token"),
    "redis": ("stream",),
    "celery": ("task", "queue"),
}
_EXAMPLE_URLS = {
    "webhook": "https://app.example.com/hooks/storage",
    "redis": "redis://:password@redis.example.com:6379/0",
    "celery": "amqp://user:password@broker.example.com:5672",
}


class TargetForm(IntegrationForm):
    kinds = {
        "webhook": ("Webhook", "Sends each event as a signed HTTP POST."),
        "redis": ("Redis stream", "Appends each event to a stream."),
        "celery": ("Celery task", "Queues a task for each event, on Redis or RabbitMQ."),
    }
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
        for kind, names in _OWN_FIELDS.items():
            if kind != self.kind:
                self.drop(*names)
        self.fields["url"].help_text = f"Such as {_EXAMPLE_URLS[self.kind]}"
        if self.saved:
            self.initial = self.saved | self.saved["settings"]
            self.keep_if_empty("url", "secret")
            self.fields["url"].help_text = (
                f"It points to {self.saved['address']}, and is hidden because it may hold a"
                " password. A new URL gets the queued events and any stored token."
            )
        if self.initial.get("has_token"):
            self.keep_if_empty("token")
        else:
            self.drop("remove_token")

    def clean(self) -> None:
        if len(self.filled("token", "remove_token")) == 2:
            self.add_error("token", "Enter a new token or remove the stored one, not both.")

    def test_body(self) -> Json:
        body = self.filled("url", "secret", "token", "stream", "task", "queue")
        if self.cleaned_data.get("remove_token"):
            body["token"] = ""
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
