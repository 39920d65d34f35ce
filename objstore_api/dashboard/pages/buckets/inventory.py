"""A bucket's inventory reports."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any

from django import forms
from django.template.defaultfilters import pluralize

from buckets.configuration.encryption import SSE_KMS
from objstore_api.dashboard.form_fields import SuggestingInput, refuse_unused
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import RulesPage, SettingsForm, scope_of
from objstore_api.dashboard.pages.buckets.fields import choices, exact_text, flag
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import AccessDenied
from objstore_core.kms import control as kms
from objstore_features.inventory import configuration


class ReportForm(SettingsForm):
    part = "inventory"

    id = forms.CharField(label="Name", max_length=64)
    enabled = flag("Enabled", initial=True)
    frequency = forms.ChoiceField(choices=choices(configuration.FREQUENCIES))
    prefix: Any = exact_text("Prefix")
    versions = forms.ChoiceField(choices=choices(configuration.VERSIONS))
    optional_fields = forms.MultipleChoiceField(
        required=False,
        choices=choices(configuration.OPTIONAL_FIELDS),
        widget=forms.CheckboxSelectMultiple({"class": "columns"}),
        initial=["Size", "LastModifiedDate"],
    )
    destination_bucket = forms.CharField(
        help_text="If you may edit its policy, that gets a statement that accepts the report."
    )
    destination_prefix = exact_text("Destination prefix")
    destination_account = forms.CharField(required=False, help_text="Who must own the bucket.")
    format = forms.ChoiceField(choices=choices(configuration.FORMATS))
    encryption = forms.ChoiceField(
        required=False, choices=choices(configuration.ALGORITHMS, "The destination's default")
    )
    kms_key_id = forms.CharField(label="KMS key", required=False)

    headings = {"prefix": "What to list", "destination_bucket": "Where to write it"}

    def prepare(self, view: BucketPage) -> None:
        keys = kms.usable_by(view.tenant.id).order_by("name").values_list("name", flat=True)
        self.fields["kms_key_id"].widget = SuggestingInput(list(keys))
        self.fields["destination_bucket"].widget = SuggestingInput(view.bucket_names)

    def clean(self) -> None:
        if self.cleaned_data.get("encryption") != SSE_KMS:
            refuse_unused(self, f"To use this key, choose the encryption {SSE_KMS}.", "kms_key_id")


@page("buckets/<str:bucket>/inventory/", "bucket_inventory")
class InventoryView(RulesPage):
    tab = "inventory"
    noun = "report"
    rule_form = ReportForm
    columns = ("Name", "Lists", "Schedule", "Destination", "Last report")
    advice = "Write a daily or weekly list of this bucket's objects into another bucket."

    def to_document(self, rules: list[Json]) -> Json:
        return {"reports": rules} if rules else {}

    def cells(self, rule: Json) -> Sequence[str]:
        scope = scope_of(rule) + (", with all versions" if rule["versions"] == "All" else "")
        destination = f"{rule['destination_bucket']}/{rule['destination_prefix'] or ''}"
        schedule = f"{rule['frequency']}, as {rule['format']}"
        return rule["id"], scope, schedule, destination, self._last_runs.get(rule["id"], "")

    def save(self, part: str, document: Json, etag: str) -> None:
        super().save(part, document, etag)
        edited = self.request.POST.get("id", "").strip()
        for report in document.get("reports", ()):
            if report["id"] == edited and report["enabled"]:
                # Otherwise the list says what the report is waiting for.
                with suppress(AccessDenied):
                    source = {"source_bucket": self.bucket, "id": edited}
                    self.api.post(
                        f"buckets/{report['destination_bucket']}/inventory-sources", source
                    )

    @cached_property
    def _last_runs(self) -> dict[str, str]:
        runs = self.api.get(f"{self.resource}/inventory/status")["results"]
        return {run["id"]: _describe(run) for run in runs}


def _describe(run: Json) -> str:
    if run["last_error"]:
        return f"Waiting: {run['last_error']}"
    if run["last_started"] is None:
        return "None yet"
    return f"{run['last_started'][:10]}, {run['last_rows']:,} row{pluralize(run['last_rows'])}"
