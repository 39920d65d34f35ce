"""A bucket's versioning, storage policy and tags."""

from __future__ import annotations

from django import forms
from django.http import HttpRequest, HttpResponse

from buckets.models import FAST, STRICT
from objstore_api.dashboard.form_fields import SuggestingInput, refuse_unused
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import SettingsForm, SettingsPage
from objstore_api.dashboard.pages.buckets.fields import (
    TagsField,
    choices,
    flag,
    number,
)
from objstore_api.dashboard.pages.buckets.forecast import forecast
from objstore_api.dashboard.pages.buckets.public_downloads import PublicDownloadsForm
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_features.namespace import membership
from storage_nodes.policy import OFFERED


class VersioningForm(SettingsForm):
    part, title = "versioning", "Versioning"

    enabled = flag("Keep versions", help_text="Turning this off keeps the versions that exist.")
    max_versions = number(
        "Versions to keep per object", help_text="Older ones are deleted permanently."
    )
    retention_days = number("Days to keep old versions", help_text="Leave both empty to keep all.")

    def clean(self) -> None:
        if not (self.cleaned_data.get("enabled") or self.initial.get("status")):
            message = "Turn on Keep versions, or empty this field."
            refuse_unused(self, message, "max_versions", "retention_days")

    def review(self, view: BucketPage) -> Json:
        limits = {name: self.cleaned_data[name] for name in ("max_versions", "retention_days")}
        if not any(limits.values()) or limits.keys().isdisjoint(self.changed_data):
            return {}
        return {
            "template": "dashboard/buckets/confirm_limits.html",
            "forecast": forecast(view, limits),
        }


class StorageForm(SettingsForm):
    part, title = "storage", "Storage"
    operators_only = True

    storage_policy = forms.CharField(
        help_text="For new objects. ec-6-3 is 6 data and 3 parity shards; rep-3 is 3 copies.",
        widget=SuggestingInput(list(OFFERED)),
    )
    follows_default = flag(
        "Follow the store's default policy", help_text="Entering another policy turns this off."
    )
    ack = forms.ChoiceField(
        label="Write quorum",
        choices=choices([FAST, STRICT]),
        help_text="With strict, a write waits for more drives.",
    )

    def clean(self) -> None:
        if self.cleaned_data.get("follows_default") and "follows_default" in self.changed_data:
            refuse_unused(self, "Either follow the default or enter a policy.", "storage_policy")


class BucketTagsForm(SettingsForm):
    part, title = "tags", "Bucket tags"

    tags = TagsField(required=False)


@page("buckets/<str:bucket>/settings/", "bucket_settings")
class GeneralSettingsView(SettingsPage):
    tab = template = "settings"
    cards = (VersioningForm, PublicDownloadsForm, StorageForm, BucketTagsForm)

    def context(self) -> Json:
        context = {
            "limits": self.if_allowed("limits"),
            "may_empty": self.may("s3:DeleteObject", "") or self.may("s3:DeleteObjectVersion", ""),
            "may_delete": self.may("s3:DeleteBucket"),
        }
        if (here := membership.current) is None:
            return context
        placement = self.if_allowed("placement")
        standbys = (
            [one["cell"] for one in placement["mirrors"] if one["purpose"] == "standby"]
            if placement
            else []
        )
        return context | {
            "placement": placement,
            "other_cells": here.others,
            "wanted_standby": standbys[0] if standbys else "",
        }


@page("buckets/<str:bucket>/reencode/", "bucket_reencode")
class ReencodeView(BucketPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        self.api.post(f"{self.resource}/reencode")
        return self.done("Re-encoding is queued. Follow it under Jobs.", self.url("settings"))
