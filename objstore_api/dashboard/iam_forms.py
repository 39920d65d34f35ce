"""Forms for groups, roles, managed policies and OIDC providers."""

from __future__ import annotations

from typing import Any

from django import forms

from objstore_api.dashboard.access_forms import ApiForm, JsonField, PolicyHolderForm
from objstore_api.dashboard.form_fields import refuse_unused
from objstore_api.dashboard.policy_builder import editor
from objstore_core.tenants.models import Tenant
from objstore_core.tenants.policy.parser import VERSIONS


def _example(**statement: Any) -> dict[str, Any]:
    return {"Version": VERSIONS[0], "Statement": [{"Effect": "Allow", **statement}]}


class LinesField(forms.CharField):
    """A list, one item on each line."""

    widget = forms.Textarea({"rows": 4, "spellcheck": "false"})

    def prepare_value(self, value: Any) -> Any:
        return "\n".join(value) if isinstance(value, list) else value

    def clean(self, value: Any) -> list[str]:
        return [line.strip() for line in super().clean(value).splitlines() if line.strip()]


class _NewForm(ApiForm):
    tenant = forms.ModelChoiceField(Tenant.objects.none())


class NewGroupForm(_NewForm):
    title = "Create group"
    name = forms.CharField(help_text="Edit the group afterwards to give it policies.")
    members = LinesField(required=False, help_text="User names, one on each line.")


class GroupForm(PolicyHolderForm):
    title = "Save group"
    field_order = ("members",)
    members = LinesField(required=False, help_text="User names, one on each line.")

    def body(self) -> dict[str, Any]:
        return {"members": [], **super().body()}


class NewRoleForm(_NewForm):
    title = "Create role"
    name = forms.CharField(help_text="Edit the role afterwards to give it policies.")
    description = forms.CharField(required=False, help_text="Optional.")
    trust_policy = JsonField(
        initial=_example(
            Principal={"AWS": "arn:aws:iam::TENANT:user/NAME"}, Action="sts:AssumeRole"
        ),
        help_text="Who may assume the role. Replace TENANT and NAME with those of a user.",
        widget=editor("trust"),
    )


class RoleForm(PolicyHolderForm):
    title = "Save role"
    field_order = ("description", "max_session_s", "trust_policy")
    description = forms.CharField(required=False)
    max_session_s = forms.IntegerField(label="Longest session, in seconds")
    trust_policy = JsonField(
        help_text="Who may assume the role. Present sessions continue.", widget=editor("trust")
    )

    def body(self) -> dict[str, Any]:
        return {"description": "", **super().body()}


class NewPolicyForm(_NewForm):
    title = "Create policy"
    name = forms.CharField()
    description = forms.CharField(required=False, help_text="Optional.")
    document = JsonField(widget=editor("identity", rows=20), help_text="An IAM policy in JSON.")


class PolicyForm(ApiForm):
    title, method = "Save policy", "PATCH"
    description = forms.CharField(required=False)
    document = JsonField(
        help_text="A changed document becomes a new default version.",
        widget=editor("identity", rows=20),
    )
    default_version = forms.ChoiceField(help_text="Choose another to go back to it.")

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        field: Any = self.fields["default_version"]
        field.choices = [(version, version) for version in self.initial["versions"]]

    def clean(self) -> None:
        if self.cleaned_data.get("document") != self.initial["document"]:
            refuse_unused(
                self, "Either edit the document or go back to a version.", "default_version"
            )

    def body(self) -> dict[str, Any]:
        return {"description": "", **super().body()}


class NewProviderForm(_NewForm):
    title = "Add provider"
    url = forms.CharField(label="Issuer URL", help_text="The operator must allow it as well.")
    client_ids = LinesField(help_text="The audiences to accept, one on each line.")


class ProviderForm(ApiForm):
    title, method = "Save provider", "PATCH"
    client_ids = LinesField(required=False, help_text="Removing one ends its sessions.")

    def body(self) -> dict[str, Any]:
        return {"client_ids": [], **super().body()}
