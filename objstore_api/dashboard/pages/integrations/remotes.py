"""Remotes: the other stores that buckets replicate to and imports read from."""

from __future__ import annotations

from django import forms

from objstore_api.dashboard.form_fields import SizeField
from objstore_api.dashboard.pages.integrations.base import (
    FormPage,
    Integration,
    ListPage,
    RemovalPage,
)
from objstore_api.dashboard.pages.integrations.forms import (
    IntegrationForm,
    SecretField,
    tenant_field,
)
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json

_CONNECTION = ("endpoint", "access_key", "secret_key", "region")


class RemoteForm(IntegrationForm):
    test_note = "Test sends a signed request"

    endpoint = forms.CharField(help_text="The S3 address, such as https://s3.example.com:9000.")
    access_key = forms.CharField()
    secret_key = SecretField()
    region = forms.SlugField(initial="us-east-1")
    bandwidth = SizeField(
        label="Bandwidth per second",
        required=False,
        help_text="For replication. Leave it empty for no limit.",
    )
    tenant = tenant_field(
        "They can write to, delete from and list the buckets that this key reaches."
        " Replication from any other tenant's buckets stops."
    )

    def adapt(self) -> None:
        if self.saved:
            self.keep_if_empty("secret_key")
            self.initial["bandwidth"] = self.saved["bandwidth"] or None

    def test_body(self) -> Json:
        return self.filled(*_CONNECTION)

    def body(self) -> Json:
        # An unchanged connection is left out, so that a remote can be limited while it is down.
        changed = [name for name in _CONNECTION if name in self.changed_data or not self.saved]
        return self.filled("name", "tenant", *changed) | {
            "bandwidth": self.cleaned_data.get("bandwidth") or 0,
            "all_tenants": not self.cleaned_data["tenant"],
        }


REMOTES = Integration(
    tab="remotes",
    noun="remote",
    icon="arrow-left-right",
    purpose="A remote is another objstore or S3 server that buckets can replicate to.",
    resource="remotes",
    form=RemoteForm,
)


@page("integrations/remotes/", "integrations_remotes")
class RemoteListView(ListPage):
    integration = REMOTES


@page("integrations/remotes/new/", "integrations_remotes_new")
@page("integrations/remotes/<str:name>/edit/", "integrations_remotes_edit")
class RemoteFormView(FormPage):
    integration = REMOTES


@page("integrations/remotes/<str:name>/remove/", "integrations_remotes_remove")
class RemoteRemovalView(RemovalPage):
    integration = REMOTES
