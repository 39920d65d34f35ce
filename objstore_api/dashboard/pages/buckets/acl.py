"""A bucket's ACL, public access block and object ownership."""

from __future__ import annotations

from collections.abc import Sequence

from django import forms
from django.http import HttpResponse

from buckets.configuration.access import OWNERSHIPS
from buckets.configuration.acl import ALL_USERS, AUTHENTICATED_USERS, LOG_DELIVERY
from objstore_api.dashboard.form_fields import refuse_unused
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import RulesPage, SettingsForm
from objstore_api.dashboard.pages.buckets.fields import (
    choices,
    flag,
)
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import (
    AccessDenied,
    InvalidArgument,
)

GROUPS = {
    ALL_USERS: "Everyone (public)",
    AUTHENTICATED_USERS: "Every tenant (public)",
    LOG_DELIVERY: "Log delivery",
}
PERMISSIONS = {
    "READ": "List objects",
    "WRITE": "Write and delete objects",
    "READ_ACP": "Read the ACL",
    "WRITE_ACP": "Change the ACL",
    "FULL_CONTROL": "Full control",
}
_TENANTS = {"tenant": "A tenant, by name", "id": "A tenant, by canonical id"}


class GrantForm(SettingsForm):
    part = "acl"

    type = forms.ChoiceField(label="Grant to", choices=list((_TENANTS | GROUPS).items()))
    grantee = forms.CharField(label="Tenant's name or id", required=False)
    permission = forms.ChoiceField(choices=list(PERMISSIONS.items()))

    def prepare(self, view: BucketPage) -> None:
        if self.initial.get("type") == "uri":
            self.initial["type"] = self.initial.pop("grantee")

    def clean(self) -> None:
        if self.cleaned_data.get("type") in GROUPS:
            refuse_unused(self, "Grant to a tenant, or empty this field.", "grantee")

    def document(self) -> Json:
        grant = super().document()
        if grant["type"] in GROUPS:
            return grant | {"type": "uri", "grantee": grant["type"]}
        if "grantee" not in grant:
            raise InvalidArgument("Name the tenant.")
        return grant


class PublicAccessForm(SettingsForm):
    part, title = "public-access", "Block public access"

    block_public_acls = flag("Refuse new public ACLs")
    ignore_public_acls = flag("Ignore existing public ACLs")
    block_public_policy = flag("Refuse a new public policy")
    restrict_public_buckets = flag("Limit an existing public policy to this tenant")


class OwnershipForm(SettingsForm):
    part, title = "ownership", "Object ownership"

    ownership = forms.ChoiceField(
        required=False,
        choices=choices(OWNERSHIPS, "Not set"),
        help_text="BucketOwnerEnforced turns ACLs off.",
    )


@page("buckets/<str:bucket>/permissions/", "bucket_acl")
class AclView(RulesPage):
    tab, noun = "acl", "grant"
    rule_form = GrantForm
    cards = (PublicAccessForm, OwnershipForm)
    columns = ("Grantee", "Permission")
    advice = "ACL grants can let others list or write. To let them read objects, use a policy."

    def show_cards(self, cards: list[SettingsForm]) -> HttpResponse:
        """The grants and each card have a permission of their own, and any one opens the page."""
        try:
            return self.show(self.template, cards=cards, **self.context())
        except AccessDenied:
            if not cards:
                raise
        return self.show("forms", cards=cards)

    def cells(self, rule: Json) -> Sequence[str]:
        name = GROUPS.get(rule["grantee"]) or rule["display_name"] or rule["grantee"]
        return name, PERMISSIONS[rule["permission"]]

    def to_document(self, rules: list[Json]) -> Json:
        return {"grants": rules}
