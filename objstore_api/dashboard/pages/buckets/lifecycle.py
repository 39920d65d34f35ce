"""A bucket's lifecycle rules. A rule is saved only after its dry run has been shown."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django import forms

from buckets import control
from buckets.storage_classes import STANDARD
from objstore_api.dashboard.form_fields import SizeField, refuse_unused
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import (
    RulesPage,
    SettingsForm,
    digest_of,
    scope_of,
)
from objstore_api.dashboard.pages.buckets.fields import (
    TagsField,
    choices,
    date_field,
    exact_text,
    flag,
    number,
)
from objstore_api.dashboard.pages.buckets.forecast import forecast
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import (
    InvalidArgument,
)
from objstore_core.base.wording import counted

_TRANSITIONS = {"transitions": "objects", "noncurrent_transitions": "old versions"}
_ACTIONS = {
    "expiration_days": "Delete after {} days",
    "expiration_date": "Delete from {}",
    "noncurrent_days": "Delete old versions after {} days",
    "noncurrent_keep_newer": "Keep {} old versions",
    "abort_uploads_days": "Abort uploads after {} days",
    "expire_delete_markers": "Remove lone delete markers",
}


class LifecycleForm(SettingsForm):
    part = "lifecycle"

    id = exact_text("Name")
    enabled = flag("Enabled", initial=True)
    prefix: Any = exact_text("Prefix", help_text="Leave it empty for the whole bucket.")
    size_greater_than = SizeField(label="Larger than", required=False)
    size_less_than = SizeField(label="Smaller than", required=False, min_value=1)
    tags = TagsField(label="With these tags", required=False)
    expiration_days = number("Delete objects after (days)")
    expiration_date = date_field("Or delete them from")
    abort_uploads_days = number("Abort uploads after (days)")
    noncurrent_days = number("Delete old versions after (days)")
    noncurrent_keep_newer = number("Old versions to keep")
    expire_delete_markers = flag("Remove delete markers that hide no version")

    # The heading above a field.
    headings = {
        "prefix": "Which objects",
        "expiration_days": "Expiration",
        "transitions-0-storage_class": "Transitions",
    }

    def prepare(self, view: BucketPage) -> None:
        """Add a row of fields for each transition, and an empty row of each kind."""
        classes = [name for name in control.get(view.bucket).storage_classes if name != STANDARD]
        for kind, noun in _TRANSITIONS.items():
            transitions: list[Json] = [*self.initial.get(kind, ()), {}]
            for index, stored in enumerate(transitions):
                row: dict[str, forms.Field] = {
                    "storage_class": forms.ChoiceField(
                        label=f"Move {noun} to",
                        required=False,
                        choices=choices(classes, "Do not move"),
                    ),
                    "days": number("After (days)", 0),
                }
                if kind == "transitions":
                    row["on_date"] = date_field("Or from")
                else:
                    row["keep_newer"] = number("Except the newest")
                for name, field in row.items():
                    field.initial = stored.get(name)
                    self.fields[f"{kind}-{index}-{name}"] = field

    def clean(self) -> None:
        for name in self.fields:
            row = name.rpartition("-")[0]
            if row and not self.cleaned_data.get(f"{row}-storage_class"):
                refuse_unused(self, "Choose the class to move to, or empty this field.", name)

    def document(self) -> Json:
        rule = super().document()
        if minimum := self.initial.get("transition_minimum"):
            rule["transition_minimum"] = minimum
        if not rule["expire_delete_markers"]:
            del rule["expire_delete_markers"]
        rows: dict[tuple[str, str], Json] = {}
        for field in [name for name in rule if "-" in name]:
            kind, index, name = field.split("-")
            rows.setdefault((kind, index), {})[name] = rule.pop(field)
        for (kind, _), row in rows.items():
            if "storage_class" in row:
                rule.setdefault(kind, []).append(row)
        if not _actions(rule):
            raise InvalidArgument("Choose at least one expiration or transition.")
        return rule


def _actions(rule: Json) -> str:
    phrases = [
        f"Move {noun} to {one['storage_class']} "
        + (
            f"from {one['on_date']}"
            if one.get("on_date")
            else f"after {counted(one.get('days', 0), 'day')}"
        )
        for kind, noun in _TRANSITIONS.items()
        for one in rule.get(kind, ())
    ]
    for name, phrase in _ACTIONS.items():
        if value := rule.get(name):
            phrases.append(phrase.format(value).replace(" 1 days", " 1 day"))
    return ". ".join(phrases)


@page("buckets/<str:bucket>/lifecycle/", "bucket_lifecycle")
class LifecycleView(RulesPage):
    tab = "lifecycle"
    rule_form = LifecycleForm
    editor_template = "lifecycle_rule"
    columns = ("Name", "Applies to", "Actions")
    advice = "Delete or archive objects as they age. You see a rule's effect before it is saved."

    def cells(self, rule: Json) -> Sequence[str]:
        return rule["id"], scope_of(rule), _actions(rule)

    def review(self, rule: Json) -> Json:
        digest = digest_of(rule)
        if self.request.POST.get("previewed") == digest:
            return {}
        deletes = "expiration_days" in rule or "expiration_date" in rule
        purges = "noncurrent_days" in rule or "noncurrent_keep_newer" in rule
        return {
            "forecast": forecast(self, {"rules": [rule | {"enabled": True}]}),
            "digest": digest,
            "summary": f"{scope_of(rule)}: {_actions(rule)}.",
            "is_whole_bucket": scope_of(rule) == scope_of({}),
            "deletes": deletes,
            "is_permanent": purges or (deletes and not self.versioning.get("enabled")),
        }
