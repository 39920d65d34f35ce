"""Forms for identity sources and their mappings."""

from __future__ import annotations

from dataclasses import fields
from typing import Any

from django import forms

from objstore_api.dashboard.access_forms import ApiForm
from objstore_api.dashboard.pages.account import password_field
from objstore_api.rest.in_process import Api
from objstore_core.tenants.iam.external import IdentityMapping, IdentitySource
from objstore_core.tenants.models import Role, Tenant
from objstore_features.identity import grants, options


class _LinesField(forms.CharField):
    """One item on each line, since a DN has commas."""

    def __init__(self, help_text: str, **more: Any) -> None:
        widget = forms.Textarea({"rows": 2, "spellcheck": "false"})
        super().__init__(widget=widget, help_text=f"{help_text} One on each line.", **more)

    def prepare_value(self, value: Any) -> Any:
        return "\n".join(value) if isinstance(value, list | tuple) else value

    def clean(self, value: Any) -> list[str]:
        return [line.strip() for line in super().clean(value).splitlines() if line.strip()]


_FIELD_TYPES: dict[type, Any] = {
    bool: forms.BooleanField,
    int: forms.IntegerField,
    tuple: _LinesField,
    str: forms.CharField,
}


class SourceForm(ApiForm):
    title, method = "Save source", "PATCH"

    def __init__(self, api: Api, path: str, **more: Any) -> None:
        super().__init__(api, path, **more)
        wanted = self.initial.get("kind") or api.request.GET.get("kind")
        self.kind = "oidc" if wanted == "oidc" else "ldap"
        for one in fields(options.KINDS[self.kind]):
            self.fields[one.name] = _FIELD_TYPES[type(one.default)](
                label=one.metadata["label"],
                help_text=one.metadata["help"],
                initial=one.default,
                required=False,
            )
            if one.name == "ca_certificates":
                self.fields[one.name].widget = forms.Textarea({"rows": 3})
            elif one.name in ("bind_dn", "client_id"):
                self.fields["secret"] = password_field(
                    "Password" if self.kind == "ldap" else "Client secret",
                    required=False,
                    help_text="Empty to keep it." if self.method == "PATCH" else "",
                )
        self.fields["tenant"] = forms.ModelChoiceField(
            api.identity.tenants().order_by("name"),
            to_field_name="name",
            required=False,
            help_text=(
                "Optional. Its admins may map people with mc idp ldap."
                if self.kind == "ldap"
                else "The tenant whose policies the issuer may grant."
            ),
        )

    def body(self) -> dict[str, Any]:
        body = {name: value for name, value in self.cleaned_data.items() if value is not None}
        if not body["secret"]:
            del body["secret"]
        return body | {"tenant": str(body.get("tenant", ""))}


class NewSourceForm(SourceForm):
    title, method = "Add source", "POST"
    name = forms.CharField(help_text="A short name in lower case, such as corp.")

    def body(self) -> dict[str, Any]:
        return super().body() | {"kind": self.kind}


class MappingForm(ApiForm):
    title, method = "Save mapping", "PATCH"
    policies = _LinesField("Names of the tenant's or built-in policies.", required=False)
    role = forms.ChoiceField(label="Console role", initial=Role.TENANT_USER)

    def __init__(self, api: Api, path: str, **more: Any) -> None:
        super().__init__(api, path, **more)
        self.initial["name"] = self.initial.get("subject")  # the page's heading
        role: Any = self.fields["role"]
        role.choices = [(grants.NO_ROLE, "None: S3 only"), *role.choices]

    def body(self) -> dict[str, Any]:
        return {"policies": []} | super().body()


class NewMappingForm(MappingForm):
    title, method = "Add mapping", "POST"
    field_order = ["source", "kind", "subject", "tenant"]
    source = forms.ModelChoiceField(IdentitySource.objects.order_by("name"), empty_label=None)
    kind = forms.ChoiceField(choices=IdentityMapping.Subject.choices)
    subject = forms.CharField(
        label="Group or user", help_text="A DN, a value of the groups claim, or a sub claim."
    )
    tenant = forms.ModelChoiceField(Tenant.objects.none())

    def body(self) -> dict[str, Any]:
        return super().body() | {"source": self.cleaned_data["source"].name}
