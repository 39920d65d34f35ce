"""Forms for quotas and rate limits, shared by the dashboard and the Django admin."""

from __future__ import annotations

from typing import Any

from django import forms

from objstore_api.dashboard.access_forms import ApiForm
from objstore_api.dashboard.templatetags import ui
from objstore_api.rest.in_process import Api
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants import limits


class LimitField(forms.CharField):
    def __init__(self, name: str, label: str, help_text: str) -> None:
        super().__init__(label=label, required=False, help_text=help_text, max_length=40)
        self.limit_name = name

    def prepare_value(self, value: Any) -> Any:
        is_size = self.limit_name == "quota_bytes" and isinstance(value, int)
        return limits.size_text(value) if is_size else value

    def clean(self, value: Any) -> Any:
        try:
            return limits.parse(self.limit_name, super().clean(value))
        except InvalidArgument as error:
            raise forms.ValidationError(error.message) from None


class LimitsForm(ApiForm):
    """Edits the `limits` resource of a tenant, bucket or key, with the fields that it has."""

    title, method = "Save limits", "PATCH"
    quota_bytes = LimitField("quota_bytes", "Size quota", "Such as 10 GiB. Empty for no limit.")
    quota_objects = LimitField("quota_objects", "Object quota", "Empty for no limit.")
    rate_limit = LimitField("rate_limit", "Requests per second", "Empty for no limit.")

    def __init__(self, api: Api, path: str) -> None:
        super().__init__(api, path, initial=api.get(path))
        self.fields = {name: field for name, field in self.fields.items() if name in self.initial}

    def body(self) -> dict[str, Any]:
        return dict(self.cleaned_data)


def summary(shown: dict[str, Any]) -> str:
    """`limits.describe` in one line."""
    parts = []
    if shown.get("quota_bytes") is not None:
        parts.append(f"{ui.size(shown['used_bytes'])} of {ui.size(shown['quota_bytes'])}")
    if shown.get("quota_objects") is not None:
        parts.append(f"{shown['used_objects']:,} of {shown['quota_objects']:,} objects")
    if shown["rate_limit"] is not None:
        parts.append(f"{shown['rate_limit']:,} requests per second")
    return ", ".join(parts) or "None"
