"""CDNs: registering, testing and removing them, and following their purges."""

from __future__ import annotations

from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse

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
from objstore_features.cdn.clients.kinds import CLIENTS
from objstore_features.cdn.credentials import SELF_HOSTED

_RESOURCE_LABELS = {
    "cloudflare": "Zone id",
    "fastly": "Service id",
    "cloudfront": "Distribution id",
}


class CdnForm(IntegrationForm):
    kinds = {
        "varnish": ("Varnish", "Your own servers, with objstore's VCL."),
        "nginx": ("nginx", "Your own servers, with objstore's configuration."),
        "cloudflare": ("Cloudflare", "A zone, and an API token that may purge it."),
        "fastly": ("Fastly", "A service, and an API token that may purge it."),
        "cloudfront": ("CloudFront", "A distribution, and a key that may invalidate it."),
    }
    test_note = "Test purges an unused key"
    headings = {"domain": "Public addresses"}

    secret = SecretField(
        label="Shared secret",
        help_text="The edge has the same one. Make it with: openssl rand -hex 32",
    )
    resource_id = forms.CharField()
    api_key_id = forms.CharField(label="Access key id")
    api_token = SecretField(label="API token")
    purge_by_tag = forms.BooleanField(
        required=False,
        help_text="The distribution must read tags from Cache-Tag. A change purges everything.",
    )
    urls = forms.CharField(label="Purge URLs", help_text="Of each server, separated by spaces.")
    tenant = tenant_field("They can attach their buckets to this CDN.")
    domain = forms.CharField(required=False, help_text="Tenants may attach at BUCKET.DOMAIN.")
    scheme = forms.ChoiceField(choices=[("https", "https"), ("http", "http")])
    port = forms.IntegerField(required=False, help_text="Empty for the usual one.")

    def adapt(self) -> None:
        self.initial["urls"] = " ".join(self.saved.get("urls", [CLIENTS[self.kind].default_url]))
        if self.kind in SELF_HOSTED:
            self.drop("resource_id", "api_token")
        else:
            self.fields["resource_id"].label = _RESOURCE_LABELS[self.kind]
            self.fields["urls"].label, self.fields["urls"].help_text = "API address", ""
        if self.kind == "cloudfront":
            self.fields["api_token"].label = "Secret access key"
        else:
            self.drop("api_key_id", "purge_by_tag")
        if self.saved:
            self.keep_if_empty("secret", "api_token", "api_key_id")

    def body(self) -> Json:
        """Empty secrets keep their values; other empty fields remove theirs."""
        body = {"domain": "", "tenant": "", "port": 0} | self.filled(*self.fields)
        if "purge_by_tag" in self.fields:
            body["purge_by_tag"] = self.cleaned_data["purge_by_tag"]
        body["urls"] = self.cleaned_data["urls"].replace(",", " ").split()
        return body if self.saved else body | {"kind": self.kind}

    def test_body(self) -> Json:
        return self.body()


CDNS = Integration(
    tab="cdns",
    noun="CDN",
    icon="globe",
    purpose="A CDN caches the buckets that are attached to it, and is purged when they change.",
    resource="cdns",
    form=CdnForm,
)


@page("cdns/", "cdns")
@page("integrations/cdns/", "integrations_cdns")
class CdnListView(ListPage):
    integration = CDNS


@page("cdns/<str:name>/", "cdn")
@page("integrations/cdns/new/", "integrations_cdns_new")
@page("integrations/cdns/<str:name>/edit/", "integrations_cdns_edit")
class CdnFormView(FormPage):
    integration = CDNS
    template = "cdn_form"

    def post(self, request: HttpRequest, name: str = "") -> HttpResponse:
        if name and request.POST.get("do") == "purge":
            self.api.post(f"cdns/{name}/purges")
            return self.done("Queued the purge.")
        return super().post(request, name)

    def show_form(self, name: str, form: IntegrationForm, **context: Any) -> HttpResponse:
        if name:
            cursor = self.cursor or None
            context["purges"] = self.api.get(f"cdns/{name}/purges", cursor=cursor, limit=20)
        return super().show_form(name, form, **context)


@page("integrations/cdns/<str:name>/remove/", "integrations_cdns_remove")
class CdnRemovalView(RemovalPage):
    integration = CDNS
    needs_force = True
