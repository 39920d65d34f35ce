"""A bucket's notification rules."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django import forms
from django.db.models import Q

from buckets.configuration.notifications import PATTERNS
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import RulesPage, SettingsForm, scope_of
from objstore_api.dashboard.pages.buckets.fields import (
    choices,
    exact_text,
)
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_features.events.models import EventTarget


class NotificationForm(SettingsForm):
    part = "notifications"

    id = exact_text("Name")
    target = forms.ChoiceField()
    prefix: Any = exact_text("Prefix")
    suffix = exact_text("Suffix")
    events = forms.MultipleChoiceField(
        choices=[(pattern, pattern.removeprefix("s3:")) for pattern in PATTERNS],
        widget=forms.CheckboxSelectMultiple({"class": "columns"}),
        initial=["s3:ObjectCreated:*"],
    )

    headings = {"prefix": "Which objects and events"}

    def prepare(self, view: BucketPage) -> None:
        targets = EventTarget.objects.filter(Q(tenant=None) | Q(tenant=view.tenant))
        self.fields["target"] = forms.ChoiceField(
            choices=choices(sorted(targets.values_list("name", flat=True)), "Choose a target"),
            help_text="Targets are added under Integrations.",
        )


@page("buckets/<str:bucket>/notifications/", "bucket_notifications")
class NotificationsView(RulesPage):
    tab = "notifications"
    rule_form = NotificationForm
    columns = ("Name", "Applies to", "Events", "Target")
    advice = "Send an event to a webhook or a message broker when objects change."

    def cells(self, rule: Json) -> Sequence[str]:
        return rule["id"], scope_of(rule), ", ".join(rule["events"]), rule["target"]
