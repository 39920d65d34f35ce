"""What the forms of all integrations share."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, ClassVar

from django import forms

from objstore_api.dashboard.views import EXPECTED_ERRORS
from objstore_api.rest import problems
from objstore_api.rest.configuration import Json
from objstore_core.tenants.models import Tenant

KEEP_SECRET = "Leave it empty to keep the stored one."


class SecretField(forms.CharField):
    """It is never given a stored value, so it only ever renders what the user has just typed."""

    widget = forms.PasswordInput({"autocomplete": "new-password"}, render_value=True)


def tenant_choices() -> list[tuple[str, str]]:
    """All tenants, for an operator to pick from."""
    return list(Tenant.objects.order_by("name").values_list("name", "name"))


def tenant_field(help_text: str) -> forms.ChoiceField:
    """One tenant, or an empty string for all of them."""
    return forms.ChoiceField(
        label="Available to",
        required=False,
        choices=lambda: [("", "All tenants"), *tenant_choices()],
        help_text=help_text,
    )


@contextmanager
def errors_into_fields(form: forms.BaseForm) -> Iterator[None]:
    """Show a refusal at the field that it names, or else above the form."""
    try:
        yield
    except EXPECTED_ERRORS as error:
        problem = json.loads(problems.response_for(error).content)
        named = [one for one in problem.get("errors", ()) if one["field"] in form.fields]
        for one in named or [{"field": None, "detail": problem["detail"]}]:
            form.add_error(one["field"], one["detail"])


class IntegrationForm(forms.Form):
    """Adds an integration of one `kind`, or edits `saved`, as its REST resource describes it."""

    # The label and description of each kind. The user picks one before the form is shown.
    kinds: ClassVar[dict[str, tuple[str, str]]] = {}
    # What Test does. Empty if there is nobody to contact.
    test_note = ""

    name = forms.CharField(max_length=64, help_text="Bucket settings refer to it by this name.")

    def __init__(self, data: Any = None, *, kind: str = "", saved: Json | None = None) -> None:
        super().__init__(data, initial=dict(saved or {}))
        self.kind, self.saved = kind, saved or {}
        if saved:
            self.drop("name")
        self.adapt()

    def adapt(self) -> None:
        """Fit the fields to the kind and to what is saved."""

    def body(self) -> Json:
        """The request that saves the form."""
        raise NotImplementedError

    def test_body(self) -> Json:
        """The request that tests it."""
        raise NotImplementedError

    def drop(self, *names: str) -> None:
        """Remove those of these fields that the form has."""
        for name in names:
            self.fields.pop(name, None)

    def keep_if_empty(self, *names: str) -> None:
        """Mark fields whose stored value is not shown."""
        for field in (self.fields[name] for name in names if name in self.fields):
            field.required, field.help_text = False, KEEP_SECRET
            field.widget.attrs["placeholder"] = "Unchanged"

    def filled(self, *names: str) -> Json:
        """Those of these fields that have a value."""
        return {name: self.cleaned_data[name] for name in names if self.cleaned_data.get(name)}
