"""Credentials, users, IAM, console accounts and tenants. REST resources decide who sees what."""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import islice
from typing import Any

from django.contrib import messages
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard import access_forms as forms
from objstore_api.dashboard import iam_forms as iam
from objstore_api.dashboard.form_fields import BucketsField
from objstore_api.dashboard.identity_forms import (
    MappingForm,
    NewMappingForm,
    NewSourceForm,
    SourceForm,
)
from objstore_api.dashboard.pages.policy_tools import findings, tools_context
from objstore_api.dashboard.router import page
from objstore_api.dashboard.tabs import Tab, tab_rows
from objstore_api.dashboard.views import PageView
from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument
from objstore_core.tenants.models import Role
from objstore_features.namespace import membership

PAGE_SIZE = 50


@dataclass(frozen=True)
class Collection:
    name: str
    label: str
    resource: str
    role: str
    new_form: type[forms.ApiForm] | None
    edit_form: type[forms.ApiForm] | None

    @property
    def url(self) -> str:
        return "/ui/access/" if self.name == "keys" else f"/ui/access/{self.name}/"


_USER, _ADMIN = Role.TENANT_USER, Role.TENANT_ADMIN
COLLECTIONS = (
    Collection("keys", "Access keys", "access-keys", _USER, forms.NewKeyForm, forms.RotationForm),
    Collection("tokens", "API tokens", "tokens", _USER, forms.NewTokenForm, None),
    Collection("ssh", "SSH keys", "ssh-keys", _USER, forms.NewSshKeyForm, None),
    Collection("users", "Users", "users", _ADMIN, forms.NewUserForm, forms.UserForm),
    Collection("groups", "Groups", "iam/groups", _ADMIN, iam.NewGroupForm, iam.GroupForm),
    Collection("roles", "Roles", "iam/roles", _ADMIN, iam.NewRoleForm, iam.RoleForm),
    Collection("policies", "Policies", "iam/policies", _ADMIN, iam.NewPolicyForm, iam.PolicyForm),
    Collection("providers", "OIDC", "iam/providers", _ADMIN, iam.NewProviderForm, iam.ProviderForm),
    Collection("sessions", "Sessions", "iam/sessions", _ADMIN, None, None),
    Collection(
        "accounts",
        "Console accounts",
        "console-accounts",
        _ADMIN,
        forms.NewAccountForm,
        forms.AccountForm,
    ),
    Collection(
        "tenants", "Tenants", "tenants", Role.OPERATOR, forms.NewTenantForm, forms.TenantForm
    ),
    Collection("sources", "Sources", "identity-sources", Role.OPERATOR, NewSourceForm, SourceForm),
    Collection(
        "mappings", "Mappings", "identity-mappings", Role.OPERATOR, NewMappingForm, MappingForm
    ),
    Collection("people", "People", "identity-accounts", Role.OPERATOR, None, None),
)
_PAGES = {
    **{one.label: (one.url, one.role) for one in COLLECTIONS},
    "Limits": ("/ui/access/limits/", _ADMIN),
    "Usage": ("/ui/access/usage/", _ADMIN),
    "Audit log": ("/ui/access/audit/", _ADMIN),
    "Failed requests": ("/ui/access/failures/", _ADMIN),
    "Live requests": ("/ui/requests/", _ADMIN),
}
_TAB_GROUPS = {
    "Keys": ("Access keys", "API tokens", "SSH keys", "Sessions"),
    "Identities": ("Users", "Groups", "Roles", "Console accounts", "OIDC"),
    "Company log-ins": ("Sources", "Mappings", "People"),
    "Policies": ("Policies",),
    "Activity": ("Failed requests", "Live requests", "Audit log"),
    "Tenancy": ("Tenants", "Usage", "Limits"),
}


class AccessView(PageView):
    section = "access"

    def show(self, template: str, tab: str, **context: Any) -> HttpResponse:
        urls = {label: url for label, (url, role) in _PAGES.items() if role in self.identity.roles}
        groups = {
            group: [Tab(label, urls[label], label == tab) for label in labels if label in urls]
            for group, labels in _TAB_GROUPS.items()
        }
        return self.render(
            f"dashboard/access/{template}.html", {"title": tab, **tab_rows(groups), **context}
        )


class _ListView(AccessView):
    collection: Collection

    def get(self, request: HttpRequest) -> HttpResponse:
        kind, tenant = self.collection, request.GET.get("tenant", "").strip() or None
        found = self.api.get(
            kind.resource, tenant=tenant, cursor=self.cursor or None, limit=PAGE_SIZE
        )
        return self.show(
            kind.name,
            kind.label,
            kind=kind,
            create=kind.new_form and kind.new_form.title,
            has_cells=membership.current is not None,
            now=clock.now().isoformat(),
            **found,
        )

    def post(self, request: HttpRequest) -> HttpResponse:
        action, item = request.POST.get("do"), request.POST.get("item", "")
        is_path = "/" in item and not (
            self.collection.name == "keys" and self.identity.keys().filter(pk=item).exists()
        )
        if action not in ("enable", "disable", "delete", "revoke") or is_path:
            raise InvalidArgument("Unknown action.")
        path = f"{self.collection.resource}/{item}"
        if action == "revoke" and self.collection.name == "roles":
            path += "/sessions"
        if action in ("enable", "disable"):
            self.api.patch(path, {"enabled": action == "enable"})
        else:
            self.api.delete(path)
        return self.done(f"{action.capitalize()}d.")


class _FormView(AccessView):
    collection: Collection

    def get(self, request: HttpRequest, item: str | None = None) -> HttpResponse:
        kind = self.collection
        form = self._edit_form(item) if item else self._new_form()
        if isinstance(buckets := form.fields.get("buckets"), BucketsField):
            # An operator's form covers the users of all tenants, which no one list would fit.
            buckets.offer([] if self.identity.tenants().count() > 1 else self.bucket_names)
        secrets = form.save()
        editors = {
            name: policy_kind
            for name, field in form.fields.items()
            if (policy_kind := field.widget.attrs.get("data-policy"))
        }
        if secrets == {}:
            for name, policy_kind in editors.items():
                for finding in islice(findings(self, policy_kind, form.data.get(name, "")), 5):
                    messages.warning(request, finding["message"])
            return self.done("Saved." if item else "Created.", kind.url)
        subject = form.initial.get("name") or form.initial.get("username") or item
        context = {"kind": kind, "form": form, "secrets": secrets, "subject": subject}
        if set(editors.values()) - {"trust"}:
            if item and self.identity.is_operator:
                # The tools act in the edited entity's tenant.
                self.chosen_tenant = form.initial["tenant"]
                self.api = replace(self.api, tenant=self.chosen_tenant)
            context |= tools_context(self) | {"explained_user": kind.name == "users" and subject}
        return self.show("form", kind.label, **context)

    post = get

    def _new_form(self) -> forms.ApiForm:
        user = self.identity.acting_user(self.chosen_tenant)
        # The root user's credentials can do anything, so they are never the default.
        initial = {"tenant": user.tenant_id, "user": None if user.is_root else user.pk}
        assert self.collection.new_form is not None
        return self.collection.new_form(self.api, self.collection.resource, initial=initial)

    def _edit_form(self, item: str) -> forms.ApiForm:
        form, path = self.collection.edit_form, f"{self.collection.resource}/{item}"
        assert form is not None
        target = f"{path}/rotate" if form is forms.RotationForm else path
        return form(self.api, target, initial=self.api.get(path))


def _register(kind: Collection) -> None:
    class ListView(_ListView):
        collection, role = kind, kind.role

    class FormView(_FormView):
        collection, role = kind, kind.role

    page(kind.url.removeprefix("/ui/"), kind.name)(ListView)
    if kind.new_form:
        page(f"access/{kind.name}/new/", f"{kind.name}_new")(FormView)
    if kind.edit_form:
        item = "<path:item>" if kind.name == "keys" else "<str:item>"
        page(f"access/{kind.name}/{item}/edit/", f"{kind.name}_edit")(FormView)


for _kind in COLLECTIONS:
    _register(_kind)
