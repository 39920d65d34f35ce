"""A bucket's default encryption and object lock."""

from __future__ import annotations

from datetime import timedelta

from django import forms

from buckets.configuration.encryption import SSE_KMS, SSE_S3
from buckets.configuration.object_lock import COMPLIANCE, GOVERNANCE, MAX_DAYS, MAX_YEARS
from objstore_api.dashboard.form_fields import refuse_unused
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import SettingsForm, SettingsPage
from objstore_api.dashboard.pages.buckets.fields import choices, flag, number
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base import clock
from objstore_core.base.wording import counted
from objstore_core.kms import control as kms

MODES = [
    ("", "None"),
    (GOVERNANCE, "Governance: privileged users can lift it"),
    (COMPLIANCE, "Compliance: nobody can lift it"),
]


class EncryptionForm(SettingsForm):
    part, title = "encryption", "Default encryption"

    algorithm = forms.ChoiceField(
        required=False,
        choices=[
            ("", "None"),
            (SSE_S3, "SSE-S3: the store's key"),
            (SSE_KMS, "SSE-KMS: a named key"),
        ],
        help_text="For new objects. Existing ones stay as they are.",
    )
    key_id = forms.ChoiceField()
    block_customer_keys = flag("Refuse customer-provided keys (SSE-C)")

    def prepare(self, view: BucketPage) -> None:
        names = set(kms.usable_by(view.tenant.id).values_list("name", flat=True))
        names.update(filter(None, [self.initial.get("key_id")]))
        self.fields["key_id"] = forms.ChoiceField(
            label="Key for SSE-KMS",
            required=False,
            choices=choices(sorted(names), "The store's key"),
        )

    def clean(self) -> None:
        if self.cleaned_data.get("algorithm") != SSE_KMS:
            refuse_unused(self, "To encrypt with this key, choose the algorithm SSE-KMS.", "key_id")

    def document(self) -> Json:
        given = {name: value for name, value in super().document().items() if value}
        if given.get("algorithm") != SSE_KMS:
            given.pop("key_id", None)
        return given and given | {"bucket_key": self.initial.get("bucket_key")}


class MfaDeleteForm(SettingsForm):
    part, title = "mfa-delete", "MFA Delete"

    enabled = flag("Ask for a code before a version is deleted")
    mfa_code = forms.CharField(
        label="Authenticator code",
        max_length=7,
        help_text="Only authenticators that are set up when you save this will count.",
        widget=forms.TextInput({"inputmode": "numeric", "autocomplete": "one-time-code"}),
    )

    def document(self) -> Json:
        return {"enabled": self.cleaned_data["enabled"]}


class ObjectLockForm(SettingsForm):
    part, title = "object-lock", "Object lock"

    enabled = flag("Allow locking versions", help_text="Needs versioning, and cannot be undone.")
    mode = forms.ChoiceField(label="Default retention", required=False, choices=MODES)
    days = number("Days", max_value=MAX_DAYS)
    years = number(
        "Or years", max_value=MAX_YEARS, help_text="New versions cannot be deleted for this long."
    )

    def prepare(self, view: BucketPage) -> None:
        self.fields["enabled"].disabled = bool(self.initial.get("enabled"))

    def clean(self) -> None:
        given = self.cleaned_data
        if not given.get("mode"):
            refuse_unused(self, "Choose a default retention, or empty this field.", "days", "years")
        elif not given.get("enabled"):
            self.add_error("enabled", "A default retention needs this.")
        elif not self.errors and bool(given["days"]) == bool(given["years"]):
            self.add_error("days", "Enter either days or years.")

    def document(self) -> Json:
        given = super().document()
        return given if "mode" in given else {"enabled": given["enabled"]}

    def review(self, view: BucketPage) -> Json:
        given = self.cleaned_data
        effect: Json = {}
        if given["enabled"] and not self.initial.get("enabled"):
            effect = {"turns_on": True}
        if self._sets_compliance:
            days, years = given["days"], given["years"]
            effect |= {
                "period": counted(days, "day") if days else counted(years, "year"),
                "until": clock.now() + timedelta(days=days or 365.25 * years),
                "is_mistyped": super().is_confirmed(view),
            }
        return effect and effect | {"template": "dashboard/buckets/confirm_lock.html"}

    def is_confirmed(self, view: BucketPage) -> bool:
        is_typed = self.data.get("confirmation", "").strip() == view.bucket
        return super().is_confirmed(view) and (is_typed or not self._sets_compliance)

    @property
    def _sets_compliance(self) -> bool:
        return self.cleaned_data["mode"] == COMPLIANCE and self.has_changed()


@page("buckets/<str:bucket>/protection/", "bucket_protection")
class ProtectionView(SettingsPage):
    tab, template = "protection", "forms"
    cards = (EncryptionForm, ObjectLockForm, MfaDeleteForm)
