"""Form fields of the bucket pages."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from django import forms
from django.template.loader import render_to_string
from django.utils.safestring import SafeString


def choices(values: Iterable[str], empty: str = "") -> list[tuple[str, str]]:
    return ([("", empty)] if empty else []) + [(value, value) for value in values]


def flag(label: str, **options: Any) -> forms.BooleanField:
    return forms.BooleanField(label=label, required=False, **options)


def number(label: str, least: int = 1, **options: Any) -> forms.IntegerField:
    return forms.IntegerField(label=label, required=False, min_value=least, **options)


def exact_text(label: str, **options: Any) -> forms.CharField:
    return forms.CharField(label=label, required=False, strip=False, max_length=1024, **options)


def date_field(label: str) -> forms.DateField:
    return forms.DateField(label=label, required=False, widget=forms.DateInput({"type": "date"}))


def folder_path(typed: str) -> str:
    """`/a/b`, `a/b` and `a/b/` are all the prefix `a/b/`."""
    return f"{typed.strip('/')}/".lstrip("/")


class LinesField(forms.Field):
    """A list of words, separated by white space or commas."""

    widget = forms.Textarea({"rows": 2})

    def prepare_value(self, value: Any) -> Any:
        return "\n".join(value) if isinstance(value, list | tuple) else value

    def to_python(self, value: Any) -> list[str]:
        return str(value or "").replace(",", " ").split()


class TagsWidget(forms.Widget):
    use_fieldset = True

    def render(self, name: str, value: Any, attrs: Any = None, renderer: Any = None) -> SafeString:
        pairs = value.items() if isinstance(value, dict) else value or ()
        context = {"name": name, "pairs": [*pairs, ("", "")]}
        return render_to_string("dashboard/buckets/tags_widget.html", context)

    def value_from_datadict(self, data: Any, files: Any, name: str) -> list[tuple[str, str]]:
        pairs = zip(data.getlist(f"{name}_name"), data.getlist(f"{name}_value"), strict=False)
        return [pair for pair in pairs if any(pair)]


class TagsField(forms.Field):
    widget = TagsWidget

    def to_python(self, value: Any) -> dict[str, str]:
        tags = dict(value)
        if "" in tags or len(tags) < len(value):
            raise forms.ValidationError("Each tag needs a name of its own.")
        return tags
