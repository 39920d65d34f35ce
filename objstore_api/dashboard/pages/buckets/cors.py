"""A bucket's CORS rules."""

from __future__ import annotations

from collections.abc import Sequence

from django import forms

from buckets.configuration.cors import METHODS
from objstore_api.dashboard.pages.buckets.editing import RulesPage, SettingsForm
from objstore_api.dashboard.pages.buckets.fields import (
    LinesField,
    choices,
    exact_text,
    number,
)
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json


class CorsForm(SettingsForm):
    part = "cors"

    allowed_origins = LinesField(help_text="One per line: * or https://example.com")
    allowed_headers = LinesField(required=False, help_text="That pages may send, or *.")
    expose_headers = LinesField(required=False, help_text="That pages may read, such as ETag.")
    allowed_methods = forms.MultipleChoiceField(
        choices=choices(METHODS), widget=forms.CheckboxSelectMultiple, initial=["GET"]
    )
    id = exact_text("Name")
    max_age_seconds = number("Cache preflights for (seconds)", 0)

    def clean_allowed_origins(self) -> list[str]:
        # An address copied from a browser ends with a slash, which no origin has.
        return [origin.rstrip("/") for origin in self.cleaned_data["allowed_origins"]]


@page("buckets/<str:bucket>/cors/", "bucket_cors")
class CorsView(RulesPage):
    tab = "cors"
    rule_form = CorsForm
    columns = ("Origins", "Methods", "Headers")
    advice = "CORS lets your own web pages call the S3 port. This dashboard needs no rule."

    def cells(self, rule: Json) -> Sequence[str]:
        return [", ".join(rule[f"allowed_{column.lower()}"]) for column in self.columns]
