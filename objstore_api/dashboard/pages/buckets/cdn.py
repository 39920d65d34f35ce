"""A bucket's CDN: its attachment, and its purges."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.form_fields import refuse_unused
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import SettingsForm, SettingsPage
from objstore_api.dashboard.pages.buckets.fields import choices
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import InvalidArgument, NoSuchConfiguration
from objstore_features.cdn import registry
from objstore_features.cdn.origin import MAX_TTL_S
from objstore_features.cdn.service import DEFAULT_TTL_S

_PURGE_FIELDS = {"key": "keys", "prefix": "prefixes"}


class AttachmentForm(SettingsForm):
    part, title = "cdn", "CDN"

    cdn = forms.ChoiceField()
    host = forms.CharField(
        label="Public host name",
        required=False,
        help_text="Empty for the bucket's name in the CDN's domain. Operators can set another.",
    )
    ttl_s = forms.IntegerField(
        label="Default cache lifetime in seconds",
        initial=DEFAULT_TTL_S,
        min_value=0,
        max_value=MAX_TTL_S,
        help_text="For objects without Cache-Control. Changes are purged before it ends.",
    )

    def prepare(self, view: BucketPage) -> None:
        names = list(registry.usable_by(view.tenant.id).values_list("name", flat=True))
        self.fields["cdn"] = forms.ChoiceField(
            label="CDN",
            required=False,
            choices=choices(names, "None"),
            help_text="" if names else "An operator must first add a CDN under Integrations.",
        )

    def clean(self) -> None:
        if not self.cleaned_data.get("cdn"):
            refuse_unused(self, "This takes effect only if you choose a CDN.", "host", "ttl_s")

    def document(self) -> Json:
        document = super().document()
        if self.cleaned_data["cdn"] != self.initial.get("cdn") and "host" not in self.changed_data:
            document.pop("host", None)  # it belongs to the previous CDN
        return document if self.cleaned_data["cdn"] else {}


@page("buckets/<str:bucket>/cdn/", "bucket_cdn")
class BucketCdnView(SettingsPage):
    tab = template = "cdn"
    cards = (AttachmentForm,)

    def context(self) -> Json:
        shown: dict[str, Any] = {}
        with suppress(NoSuchConfiguration):
            shown["attachment"] = self.api.get(f"{self.resource}/cdn")
            shown["backlog"] = self.api.get(f"{self.resource}/cdn/status")
            path = f"{self.resource}/cdn/purges"
            shown["purges"] = self.api.get(path, cursor=self.cursor or None, limit=20)
        return shown


@page("buckets/<str:bucket>/cdn/purge/", "bucket_cdn_purge")
class PurgeView(BucketPage):
    tab = "cdn"

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        scope, path = request.POST.get("scope", ""), request.POST.get("path", "")
        if scope != "bucket" and not (scope in _PURGE_FIELDS and path):
            raise InvalidArgument("Enter the key or prefix to purge.")
        wanted = {} if scope == "bucket" else {_PURGE_FIELDS[scope]: [path]}
        self.api.post(f"{self.resource}/cdn/purges", wanted)
        return self.done("Queued the purge.", self.url("cdn"))
