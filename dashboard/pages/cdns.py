"""CDNs: registering, testing and removing them, and following their purges."""

from __future__ import annotations

from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse

from core.errors import InvalidArgument
from dashboard.router import page
from dashboard.views import PageView, errors_into
from objstore_cdn.credentials import SELF_HOSTED
from objstore_cdn.models import Cdn
from rest.configuration import Json
from tenants.models import Role


def _secret(label: str, help_text: str) -> Any:
    widget = forms.PasswordInput({"autocomplete": "new-password"})
    return forms.CharField(label=label, required=False, widget=widget, help_text=help_text)


class CdnForm(forms.Form):
    name = forms.CharField(max_length=64)
    kind = forms.ChoiceField(choices=Cdn.Kind.choices)
    secret = _secret(
        "Shared secret", "The edge has the same one. Make it with: openssl rand -hex 32"
    )
    urls = forms.CharField(
        label="Purge URLs",
        required=False,
        help_text="Of each Varnish or nginx server, separated by spaces. Empty for a provider.",
    )
    domain = forms.CharField(required=False, help_text="Tenants may attach at BUCKET.DOMAIN.")
    scheme = forms.ChoiceField(choices=[("https", "https"), ("http", "http")])
    port = forms.IntegerField(required=False, help_text="Empty for the usual one.")
    tenant = forms.CharField(required=False, help_text="Empty for all tenants.")
    resource_id = forms.CharField(label="Zone, service or distribution id", required=False)
    api_token = _secret("API token", "For CloudFront, the secret access key.")
    api_key_id = forms.CharField(label="Access key id", required=False, help_text="For CloudFront.")

    headings = {"domain": "Public addresses", "resource_id": "Cloudflare, Fastly or CloudFront"}

    def body(self) -> Json:
        """Empty secrets keep their values; other empty fields remove theirs."""
        given = self.cleaned_data
        body = {name: value for name, value in given.items() if value}
        if given["urls"]:
            body["urls"] = given["urls"].replace(",", " ").split()
        return {"domain": "", "tenant": "", "port": 0} | body


@page("cdns/", "cdns")
class CdnListView(PageView):
    role = Role.OPERATOR
    section = "cdns"

    def get(self, request: HttpRequest) -> HttpResponse:
        return self._page(CdnForm())

    def post(self, request: HttpRequest) -> HttpResponse:
        form = CdnForm(request.POST)
        if form.is_valid():
            with errors_into(form):
                name = self.api.post("cdns", form.body())["name"]
                return self.done("Registered the CDN.", f"/ui/cdns/{name}/")
        return self._page(form)

    def _page(self, form: CdnForm) -> HttpResponse:
        listed = self.api.get("cdns", cursor=self.cursor or None, limit=50)
        return self.render("dashboard/cdns/index.html", {"title": "CDNs", "form": form, **listed})


@page("cdns/<str:name>/", "cdn")
class CdnView(PageView):
    role = Role.OPERATOR
    section = "cdns"

    def get(self, request: HttpRequest, name: str) -> HttpResponse:
        return self._page(name, None)

    def post(self, request: HttpRequest, name: str) -> HttpResponse:
        match request.POST.get("do"):
            case "test":
                self.api.post(f"cdns/{name}/test")
                return self.done("The CDN accepted the purge.")
            case "purge":
                self.api.post(f"cdns/{name}/purges")
                return self.done("Queued the purge.")
            case "remove":
                self.api.send("DELETE", f"cdns/{name}")
                return self.done(f"Removed {name}.", "/ui/cdns/")
            case None:
                form = _settings_form(self.api.get(f"cdns/{name}"), request.POST)
                if form.is_valid():
                    with errors_into(form):
                        self.api.patch(f"cdns/{name}", form.body())
                        return self.done("Saved the settings.")
                return self._page(name, form)
        raise InvalidArgument("Unknown action.")

    def _page(self, name: str, refused: CdnForm | None) -> HttpResponse:
        cdn = self.api.get(f"cdns/{name}")
        context = {
            "title": name,
            "cdn": cdn,
            "form": refused or _settings_form(cdn),
            "purges": self.api.get(f"cdns/{name}/purges", cursor=self.cursor or None, limit=20),
        }
        return self.render("dashboard/cdns/cdn.html", context)


def _settings_form(cdn: Json, data: Any = None) -> CdnForm:
    form = CdnForm(data, initial=cdn | {"urls": " ".join(cdn["urls"])})
    for name in ("secret", "api_token", "api_key_id"):
        form.fields[name].help_text = "Empty to keep it."
    del form.fields["name"], form.fields["kind"]
    if cdn["kind"] in SELF_HOSTED:
        del form.fields["resource_id"], form.fields["api_token"]
    if cdn["kind"] != Cdn.Kind.CLOUDFRONT:
        del form.fields["api_key_id"]
    return form
