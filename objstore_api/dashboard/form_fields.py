"""Form fields and checks that several sections share."""

from __future__ import annotations

import re
from typing import Any

from django import forms
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from objstore_core.base.settings import values
from objstore_core.tenants.limits import size_text

MAX_LISTED_BUCKETS = 1000

_GROUPED_DIGITS = re.compile(r"[1-9][0-9]{0,2}(,[0-9]{3})+")
_MAX_SIZE_BYTES = 1 << 60


class SizeField(forms.CharField):
    """A number of bytes, typed with or without a unit. It is None if left empty."""

    widget = forms.TextInput({"placeholder": "Such as 10 MiB"})

    def __init__(self, *, min_value: int = 0, **options: Any) -> None:
        super().__init__(max_length=40, **options)
        self.min_value = min_value

    def prepare_value(self, value: Any) -> Any:
        return size_text(value) if isinstance(value, int) else value

    def clean(self, value: Any) -> int | None:
        if not (text := " ".join(super().clean(value).split())):
            return None
        try:
            size = values.size(text.replace(",", "") if _GROUPED_DIGITS.fullmatch(text) else text)
        except ValueError:
            raise forms.ValidationError("Enter a size such as 4096, 128 KiB or 1.5 GB.") from None
        if not self.min_value <= size <= _MAX_SIZE_BYTES:
            raise forms.ValidationError(f"Enter a size from {size_text(self.min_value)} to 1 EiB.")
        return size


class SuggestingInput(forms.TextInput):
    """A text input with a list to pick from, for values that the user may be unable to list."""

    def __init__(self, suggestions: list[str]) -> None:
        super().__init__(
            {"autocomplete": "off", "placeholder": "Choose or type" if suggestions else ""}
        )
        self.suggestions = suggestions

    def render(self, name: str, value: Any, attrs: Any = None, renderer: Any = None) -> SafeString:
        list_id = f"{attrs['id']}-list"
        options = format_html_join("", '<option value="{}"></option>', zip(self.suggestions))
        field = super().render(name, value, {**attrs, "list": list_id}, renderer)
        return format_html('{}<datalist id="{}">{}</datalist>', field, list_id, options)


class _NamesInput(forms.TextInput):
    """Also reads what check boxes have posted, since the list can change between two requests."""

    def value_from_datadict(self, data: Any, files: Any, name: str) -> str:
        return ", ".join(data.getlist(name))


class BucketsField(forms.Field):
    """Bucket names. They are typed with commas between them, unless `offer` provides a list."""

    widget: Any = _NamesInput

    def offer(self, names: list[str]) -> None:
        """Show check boxes, if the user could list all buckets."""
        if 0 < len(names) < MAX_LISTED_BUCKETS:
            self.widget = forms.CheckboxSelectMultiple(
                {"class": "picker"}, [(one, one) for one in names]
            )
        else:
            self.help_text = f"{self.help_text} Separate the names with commas.".strip()

    def to_python(self, value: Any) -> list[str]:
        text = " ".join(value) if isinstance(value, list) else value or ""
        return text.replace(",", " ").split()


def require_typed(form: forms.BaseForm, field: str, expected: str) -> bool:
    """Add an error unless `expected` was typed into the field. Returns whether it was."""
    if (form.cleaned_data.get(field) or "").strip() == expected.strip():
        return True
    form.add_error(field, f"Type {expected} to confirm.")
    return False


def refuse_unused(form: forms.BaseForm, message: str, *fields: str) -> None:
    """Add an error to each field that the user has filled in, since it would have no effect.

    A value left from the saved settings is accepted, so that a feature can be turned off.
    """
    for name in fields:
        if name in form.changed_data and form.cleaned_data.get(name) not in (None, ""):
            form.add_error(name, message)
