"""A bucket's audit trail: its settings, its delivery and its verification."""

from __future__ import annotations

from django import forms

from buckets.configuration.audit import MAX_BACKLOG, MIN_BACKLOG
from objstore_api.dashboard.form_fields import SuggestingInput, refuse_unused
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import SettingsForm
from objstore_api.dashboard.pages.buckets.fields import exact_text
from objstore_api.dashboard.pages.buckets.publishing import LogTargetPage
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import InvalidRequest, NoSuchConfiguration


class AuditForm(SettingsForm):
    part, title = "audit", "Audit trail"

    target_bucket = forms.CharField(
        required=False,
        help_text="It needs a default retention. Its policy is extended if necessary.",
    )
    target_prefix = exact_text("Prefix")
    event_target = forms.CharField(
        required=False, help_text="Instead of a bucket. Leave both empty to stop auditing."
    )
    reads = forms.BooleanField(label="Also record reads", required=False)
    denials = forms.BooleanField(label="Also record denied requests", required=False)
    max_backlog = forms.IntegerField(
        label="Backlog limit",
        required=False,
        min_value=MIN_BACKLOG,
        max_value=MAX_BACKLOG,
        help_text=f"Requests fail while so many records are undelivered. Default: {MAX_BACKLOG:,}.",
    )

    def prepare(self, view: BucketPage) -> None:
        self.fields["target_bucket"].widget = SuggestingInput(view.bucket_names)

    def clean(self) -> None:
        if not self.document():
            unused = ("target_prefix", "reads", "denials", "max_backlog")
            refuse_unused(self, "This needs a target bucket or an event target.", *unused)

    def document(self) -> Json:
        given = super().document()
        return given if given.keys() & {"target_bucket", "event_target"} else {}


@page("buckets/<str:bucket>/audit/", "bucket_audit")
class AuditTrailView(LogTargetPage):
    tab = template = "audit"
    cards = (AuditForm,)

    def context(self) -> Json:
        shown: Json = self.if_allowed("audit/status") or {}
        if "verify" in self.request.GET:
            since = self.request.GET.get("since") or None
            try:
                shown["verified"] = self.api.get(f"{self.resource}/audit/verification", since=since)
            except (InvalidRequest, NoSuchConfiguration) as error:
                shown["not_verified"] = error.message
        return shown
