"""Tiers: storage classes that are mapped to a remote backend or to a storage policy."""

from __future__ import annotations

from django import forms
from django.http import HttpResponse

from objects.tiers import options
from objstore_api.dashboard.pages.integrations.base import (
    FormPage,
    Integration,
    ListPage,
    RemovalPage,
)
from objstore_api.dashboard.pages.integrations.forms import IntegrationForm
from objstore_api.dashboard.pages.integrations.storage_form import StorageForm
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json

_LOCAL = "local"


class TierForm(StorageForm):
    kinds = StorageForm.kinds | {
        _LOCAL: ("This store's drives", "Another storage policy or drive group.")
    }
    headings = {"read_through": "Behaviour"}

    name = forms.CharField(
        label="Storage class",
        max_length=64,
        help_text="One of AWS's, such as GLACIER, or a new name.",
    )
    storage_policy = forms.CharField(help_text="Such as ec-8-4@warm.")
    read_through = forms.BooleanField(label="Serve reads without a restore", required=False)
    immutable = forms.BooleanField(
        label="The storage prevents deletion by itself",
        required=False,
        help_text="Locked objects then keep no copy on this store's drives.",
    )
    coldness = forms.IntegerField(
        required=False,
        min_value=1,
        help_text="Objects only move to colder classes. Leave it empty for the usual order.",
    )

    def adapt(self) -> None:
        super().adapt()
        if self.kind == _LOCAL:
            self.drop("read_through", "immutable")
            self.test_note = ""
        else:
            self.drop("storage_policy")
        if self.saved:
            self.drop("coldness")

    def test_body(self) -> Json:
        return super().test_body() | {"immutable": self.cleaned_data.get("immutable", False)}

    def body(self) -> Json:
        body = self.filled("name", "storage_policy", "coldness")
        if self.kind == _LOCAL:
            return body
        body["read_through"] = self.cleaned_data["read_through"]
        if "immutable" in self.changed_data:  # declaring it queues a scrub
            body["immutable"] = self.cleaned_data["immutable"]
        changes = self.option_changes()
        if not self.saved:
            return body | {"backend": self.kind, "options": options.merge(self.kind, {}, changes)}
        return body | {"option_changes": changes} if changes else body


TIERS = Integration(
    tab="tiers",
    noun="tier",
    icon="layers",
    purpose="Lifecycle rules move objects to these storage classes.",
    resource="storage-classes",
    form=TierForm,
)


@page("integrations/tiers/", "integrations_tiers")
class TierListView(ListPage):
    integration = TIERS

    def listing(self) -> Json:
        classes = self.api.get("storage-classes")["results"]
        mapped = [one["name"] for one in classes if one["backend"] or one["storage_policy"]]
        return {"results": [self.api.get(f"storage-classes/{name}") for name in mapped]}


@page("integrations/tiers/new/", "integrations_tiers_new")
@page("integrations/tiers/<str:name>/edit/", "integrations_tiers_edit")
class TierFormView(FormPage):
    integration = TIERS
    template = "tier_form"

    def kind_of(self, saved: Json) -> str:
        return options.short_name(saved["backend"]) or _LOCAL

    def save(self, name: str, form: IntegrationForm) -> HttpResponse:
        if form.kind == "filesystem" and not name:
            # Adding would create a mistyped or unmounted directory on this host's own disk.
            self.test(form.test_body())
        return super().save(name, form)


@page("integrations/tiers/<str:name>/remove/", "integrations_tiers_remove")
class TierRemovalView(RemovalPage):
    integration = TIERS
