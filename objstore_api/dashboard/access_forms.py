"""Forms for tenants, users and credentials, shared by the Access pages and the Django admin."""

from __future__ import annotations

import json
from datetime import timedelta
from io import BytesIO
from typing import Any, ClassVar

from django import forms
from django.db.models import QuerySet
from rest_framework.exceptions import APIException

from objstore_api.dashboard.form_fields import BucketsField
from objstore_api.dashboard.pages.account import password_field
from objstore_api.dashboard.policy_builder import editor
from objstore_api.dashboard.views import errors_into
from objstore_api.rest.in_process import Api
from objstore_api.rest.parsers import BoundedJsonParser
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.tenants.access import GRANTS
from objstore_core.tenants.iam import linked_logins
from objstore_core.tenants.iam.built_in import BUILT_IN
from objstore_core.tenants.iam.models import ManagedPolicy
from objstore_core.tenants.models import AccountUser, Role, Tenant

# Labelled values that are shown once.
Secrets = dict[str, str]

_GRANTS = [(name, name.capitalize()) for name in GRANTS]
_LIFETIMES = [
    ("", "Never"),
    (1, "In a day"),
    (30, "In 30 days"),
    (90, "In 90 days"),
    (365, "In a year"),
]


class JsonField(forms.CharField):
    """JSON within the limits of the REST API; None if left empty."""

    widget = forms.Textarea(
        {"rows": 14, "cols": 80, "class": "font-monospace", "spellcheck": "false"}
    )

    def prepare_value(self, value: Any) -> Any:
        if isinstance(value, dict | list):
            return json.dumps(value, indent=2, ensure_ascii=False)
        return value

    def clean(self, value: Any) -> Any:
        text = super().clean(value)
        try:
            return BoundedJsonParser().parse(BytesIO(text.encode())) if text else None
        except APIException as error:
            raise forms.ValidationError(str(error.detail)) from None


class ApiForm(forms.Form):
    """Saves to the REST resource at `path`, and offers only the choices that the caller has."""

    title: ClassVar[str]
    method: ClassVar[str] = "POST"

    def __init__(self, api: Api, path: str, **options: Any) -> None:
        super().__init__(api.request.POST if api.request.method == "POST" else None, **options)
        self.api, self.path = api, path
        fields: dict[str, Any] = self.fields
        visible: dict[str, QuerySet[Any]] = {
            "tenant": api.identity.tenants().order_by("name"),
            "user": api.identity.users().order_by("tenant__name", "name"),
        }
        for name in visible.keys() & fields.keys():
            fields[name].queryset = visible[name]
        if "role" in fields:
            fields["role"].choices = [
                (role, role.replace("_", " ").capitalize()) for role in api.identity.roles
            ]

    def save(self) -> Secrets | None:
        """None if the form is unbound, invalid or refused."""
        if self.is_valid():
            with errors_into(self):
                return secrets_of(self.send(self.body()) or {})
        return None

    def body(self) -> dict[str, Any]:
        body = {
            name: value for name, value in self.cleaned_data.items() if value not in ("", None, [])
        }
        if "user" in body:
            body["tenant"], body["user"] = body["user"].tenant, body["user"].name
        if "tenant" in body:
            body["tenant"] = body["tenant"].name
        if "expires" in body:
            body["expires_at"] = clock.now() + timedelta(days=int(body.pop("expires")))
        return body

    def send(self, body: dict[str, Any]) -> Any:
        return self.api.send(self.method, self.path, body).data


def secrets_of(result: dict[str, Any]) -> Secrets:
    labels = {"access_key": "Access key", "secret_key": "Secret key", "token": "Token"}
    return {label: result[name] for name, label in labels.items() if name in result}


class _ChosenKeyForm(ApiForm):
    access_key = forms.CharField(
        required=False,
        help_text="Optional. Generated if empty.",
        widget=forms.TextInput({"autocomplete": "off"}),
    )
    secret_key = password_field(
        "Secret key", required=False, help_text="Optional. At least 8 characters."
    )

    def save(self) -> Secrets | None:
        """A refused form does not repeat the secret, so it asks for it again."""
        secrets = super().save()
        if secrets is None and self.data.get("secret_key"):
            self.add_error("secret_key", "Enter the secret again, or one will be generated.")
        return secrets


class NewTenantForm(_ChosenKeyForm):
    title = "Create tenant"
    field_order = ("name", "display_name", "email")
    name = forms.CharField()
    display_name = forms.CharField(required=False, help_text="Optional.")
    email = forms.EmailField(required=False, help_text="Optional. ACLs can name the tenant by it.")


class TenantForm(ApiForm):
    title, method = "Save tenant", "PATCH"
    display_name = forms.CharField()
    email = forms.EmailField(required=False)
    suspended = forms.BooleanField(
        required=False, help_text="Refuse all of its credentials, and close its buckets."
    )

    def body(self) -> dict[str, Any]:
        return {"email": None, **super().body()}


class NewUserForm(ApiForm):
    title = "Create user"
    tenant = forms.ModelChoiceField(Tenant.objects.none())
    name = forms.CharField()
    allow = forms.MultipleChoiceField(
        label="Allow on all buckets",
        choices=_GRANTS,
        widget=forms.CheckboxSelectMultiple,
        required=False,
        help_text="For finer control, edit the user's policy afterwards.",
    )


class PolicyHolderForm(ApiForm):
    """Edits a user, group or role."""

    method = "PATCH"
    attached_policies = forms.MultipleChoiceField(
        widget=forms.CheckboxSelectMultiple, required=False
    )
    inline_policies = JsonField(
        required=False, help_text='Documents by name: {"NAME": {...}}', widget=editor("inline")
    )

    def __init__(self, api: Api, path: str, **options: Any) -> None:
        super().__init__(api, path, **options)
        own = ManagedPolicy.objects.filter(tenant__name=self.initial["tenant"]).defer("versions")
        offered = [*own.select_related("tenant").order_by("name"), *BUILT_IN.values()]
        field: Any = self.fields["attached_policies"]
        field.choices = [(one.arn, one.name + " (built in)" * one.is_built_in) for one in offered]

    def body(self) -> dict[str, Any]:
        return {"attached_policies": [], "inline_policies": {}, **super().body()}


class UserForm(PolicyHolderForm):
    title = "Save user"
    field_order = ("policy",)
    policy = JsonField(
        help_text="The base policy. It can allow only S3 actions.", widget=editor("user")
    )
    suspended = forms.BooleanField(required=False, help_text="Refuse all of its credentials.")


class _NewCredentialForm(ApiForm):
    user = forms.ModelChoiceField(AccountUser.objects.none(), help_text="Whose permissions it has.")
    expires = forms.ChoiceField(choices=_LIFETIMES, required=False)


class NewKeyForm(_NewCredentialForm, _ChosenKeyForm):
    title = "Create access key"
    field_order = ("name", "user", "expires")
    name = forms.CharField(required=False, help_text="Optional. What the key is for.")


class KeyNameForm(ApiForm):
    title, method = "Rename key", "PATCH"
    name = forms.CharField(required=False)

    def body(self) -> dict[str, Any]:
        return dict(self.cleaned_data)


class NewAppKeyForm(ApiForm):
    title = "Create key"
    name = forms.CharField(help_text="The app that will use it, such as photo-site.")
    buckets = BucketsField()
    prefix: Any = forms.CharField(
        required=False, help_text="Optional. Limits the key to one folder, such as uploads/."
    )
    access = forms.ChoiceField(
        initial="read",
        widget=forms.RadioSelect({"class": "one-per-line"}),
        choices=[
            ("read", "Read: list and download"),
            ("read-write", "Read and write: also upload and delete"),
            ("write", "Write only: upload and overwrite"),
        ],
    )
    expires = forms.ChoiceField(choices=_LIFETIMES, required=False)


class RotationForm(ApiForm):
    title = "Rotate key"
    keep_s = forms.ChoiceField(
        label="The old key stops working",
        choices=[(0, "Now"), (3600, "In an hour"), (86400, "In a day"), (604800, "In a week")],
    )


class NewSshKeyForm(ApiForm):
    title = "Add SSH key"

    user = forms.ModelChoiceField(AccountUser.objects.none())
    public_key = forms.CharField(
        widget=forms.Textarea({"rows": 4, "class": "font-monospace", "spellcheck": "false"}),
        help_text="The contents of an OpenSSH .pub file.",
    )
    name = forms.CharField(required=False, help_text="Default: the key's comment.")
    root = forms.CharField(
        required=False, help_text="BUCKET or BUCKET/FOLDER. The key reaches nothing outside it."
    )
    expires = forms.ChoiceField(choices=_LIFETIMES, required=False)


class NewTokenForm(_NewCredentialForm):
    title = "Create token"
    field_order = ("name", "user", "role", "scopes", "buckets")
    name = forms.CharField()
    role = forms.ChoiceField(initial=Role.TENANT_USER)
    scopes = forms.MultipleChoiceField(choices=_GRANTS, widget=forms.CheckboxSelectMultiple)
    buckets = BucketsField(required=False, help_text="Without any, it can use all buckets.")


class _AccountForm(ApiForm):
    """Has a field for the OIDC identity if that kind of log-in is on."""

    def __init__(self, api: Api, path: str, **options: Any) -> None:
        super().__init__(api, path, **options)
        if linked_logins.is_enabled():
            self.fields["password"].required = False
            self.fields["oidc_subject"] = forms.CharField(
                label="Single sign-on identity",
                required=False,
                help_text=f"The person's {config().oidc.login_claim} claim at the issuer.",
            )


class NewAccountForm(_AccountForm):
    title = "Create console account"
    username = forms.CharField()
    password = password_field("Password")
    user = forms.ModelChoiceField(AccountUser.objects.none(), label="Acts as")
    role = forms.ChoiceField(initial=Role.TENANT_USER)


class AccountForm(_AccountForm):
    title, method = "Save console account", "PATCH"
    role = forms.ChoiceField()
    password = password_field("New password", required=False, help_text="Empty to keep it.")

    def body(self) -> dict[str, Any]:
        unlinked = {"oidc_subject": ""} if "oidc_subject" in self.fields else {}
        return unlinked | super().body()
