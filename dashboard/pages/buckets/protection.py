"""A bucket's default encryption and object lock."""

from __future__ import annotations

from django import forms

from buckets.configuration.encryption import SSE_KMS, SSE_S3
from buckets.configuration.object_lock import COMPLIANCE, GOVERNANCE
from dashboard.pages.buckets.base import BucketPage
from dashboard.pages.buckets.editing import SettingsForm, SettingsPage
from dashboard.pages.buckets.fields import choices, flag, number
from dashboard.router import page
from kms import control as kms
from rest.configuration import Json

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

    def document(self) -> Json:
        given = {name: value for name, value in super().document().items() if value}
        if given.get("algorithm") != SSE_KMS:
            given.pop("key_id", None)
        return given and given | {"bucket_key": self.initial.get("bucket_key")}


class ObjectLockForm(SettingsForm):
    part, title = "object-lock", "Object lock"

    enabled = flag("Allow locking versions", help_text="Needs versioning, and cannot be undone.")
    mode = forms.ChoiceField(label="Default retention", required=False, choices=MODES)
    days = number("Days")
    years = number("Or years", help_text="New versions cannot be deleted for this long.")

    def prepare(self, view: BucketPage) -> None:
        self.fields["enabled"].disabled = bool(self.initial.get("enabled"))


@page("buckets/<str:bucket>/protection/", "bucket_protection")
class ProtectionView(SettingsPage):
    tab, template = "protection", "forms"
    cards = (EncryptionForm, ObjectLockForm)
