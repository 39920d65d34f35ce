"""A bucket's default encryption and object lock, and the lock of one object."""

from __future__ import annotations

from datetime import UTC, datetime, time

from django import forms
from django.http import HttpRequest, HttpResponse

from buckets.configuration.encryption import SSE_KMS, SSE_S3
from buckets.configuration.object_lock import COMPLIANCE, GOVERNANCE
from core.errors import InvalidArgument
from dashboard.pages.buckets.base import BucketPage
from dashboard.pages.buckets.editing import SettingsForm, SettingsPage
from dashboard.pages.buckets.fields import choices, date_field, flag, number
from dashboard.router import page
from kms import control as kms
from objects.values.lock_state import BYPASS
from rest.configuration import Json

_MODES = [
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

    def document(self) -> Json:
        given = {name: value for name, value in super().document().items() if value}
        if given.get("algorithm") != SSE_KMS:
            given.pop("key_id", None)
        return given and given | {"bucket_key": self.initial.get("bucket_key")}


class ObjectLockForm(SettingsForm):
    part, title = "object-lock", "Object lock"

    enabled = flag("Allow locking versions", help_text="Needs versioning, and cannot be undone.")
    mode = forms.ChoiceField(label="Default retention", required=False, choices=_MODES)
    days = number("Days")
    years = number("Or years", help_text="New versions cannot be deleted for this long.")

    def prepare(self, view: BucketPage) -> None:
        self.fields["enabled"].disabled = bool(self.initial.get("enabled"))


@page("buckets/<str:bucket>/protection/", "bucket_protection")
class ProtectionView(SettingsPage):
    tab, template = "protection", "forms"
    cards = (EncryptionForm, ObjectLockForm)


class RetentionForm(forms.Form):
    mode = forms.ChoiceField(label="Retention", required=False, choices=_MODES)
    until = date_field("Until the end of (UTC)")
    bypass = flag("Bypass governance retention", help_text="Needed to shorten or remove it.")


@page("buckets/<str:bucket>/object/lock/", "bucket_lock_object")
class LockObjectView(BucketPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        back = self.url("object", key=self.key, version=self.version)
        if "hold" in request.POST:
            on = request.POST["hold"] == "on"
            path = f"{self.resource}/object-legal-hold/{self.key}"
            self.api.put(path, {"legal_hold": on}, versionId=self.version)
            return self.done(f"{'Placed' if on else 'Removed'} the legal hold.", back)
        form = RetentionForm(request.POST)
        if not form.is_valid():
            raise InvalidArgument("Choose a mode and a valid date.")
        mode, day = form.cleaned_data["mode"] or None, form.cleaned_data["until"]
        until = datetime.combine(day, time(23, 59, 59), UTC) if mode and day else None
        self.api.send(
            "PUT",
            f"{self.resource}/object-retention/{self.key}",
            {"mode": mode, "retain_until": until},
            query={"versionId": self.version},
            headers={BYPASS: "true" if form.cleaned_data["bypass"] else None},
        )
        return self.done("Saved the retention.", back)
