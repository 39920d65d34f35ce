"""A bucket's website and its access log."""

from __future__ import annotations

from urllib.parse import urlsplit

from django import forms
from django.http.request import split_domain_port

from buckets.configuration.access_logging import DATE_SOURCES
from buckets.configuration.website import PROTOCOLS
from objects.services.presign import public_endpoint
from objstore_api.dashboard.access_forms import JsonField
from objstore_api.dashboard.form_fields import SuggestingInput, refuse_unused
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.editing import SettingsForm, SettingsPage
from objstore_api.dashboard.pages.buckets.fields import choices, exact_text
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied

RULES_HELP = 'Example: [{"prefix": "old/", "replace_prefix": "new/"}]. Empty for none.'


class WebsiteForm(SettingsForm):
    part, title = "website", "Website"

    index_document = forms.CharField(
        required=False, help_text="Such as index.html. Empty all fields to turn the website off."
    )
    error_document = forms.CharField(required=False, help_text="Shown for 403 and 404.")
    rules = JsonField(label="Redirect rules", required=False, help_text=RULES_HELP)
    redirect_host = forms.CharField(label="Or redirect everything to this host", required=False)
    redirect_protocol = forms.ChoiceField(
        label="Its protocol", required=False, choices=choices(PROTOCOLS, "As requested")
    )

    def prepare(self, view: object) -> None:
        self.fields["rules"].widget.attrs["rows"] = 4
        self.initial["rules"] = compact_rules(self.initial.get("rules", ()))

    def clean(self) -> None:
        if not self.cleaned_data.get("redirect_host"):
            refuse_unused(self, "Enter the host to redirect to.", "redirect_protocol")

    def document(self) -> Json:
        return {name: value for name, value in super().document().items() if value != []}


def compact_rules(rules: list[Json]) -> list[Json] | None:
    return [{n: value for n, value in rule.items() if value is not None} for rule in rules] or None


class LoggingForm(SettingsForm):
    part, title = "logging", "Access log"

    target_bucket = forms.CharField(
        required=False,
        help_text="If needed, its policy gets a statement that accepts the log. Empty for no log.",
    )
    target_prefix = exact_text("Prefix")
    partition_by = forms.ChoiceField(
        label="Folders by date", required=False, choices=choices(DATE_SOURCES, "None")
    )

    def prepare(self, view: BucketPage) -> None:
        self.fields["target_bucket"].widget = SuggestingInput(view.bucket_names)

    def clean(self) -> None:
        if not self.cleaned_data.get("target_bucket"):
            refuse_unused(self, "This needs a target bucket.", "target_prefix", "partition_by")

    def document(self) -> Json:
        return super().document() if self.cleaned_data["target_bucket"] else {}


@page("buckets/<str:bucket>/website/", "bucket_website")
class WebsiteView(SettingsPage):
    tab = template = "website"
    cards = (WebsiteForm,)

    def context(self) -> Json:
        settings = config().websites
        endpoint = urlsplit(public_endpoint(split_domain_port(self.request.get_host())[0]))
        hosts = [f"{self.bucket}.{domain}" for domain in settings.domains]
        hosts += [self.bucket] if self.bucket in map(str.lower, settings.hosts) else []
        port = f":{endpoint.port}" if endpoint.port else ""
        return {"addresses": [f"{endpoint.scheme}://{host}{port}/" for host in hosts]}


class LogTargetPage(SettingsPage):
    """Makes the target bucket accept the files, if it does not yet."""

    def save(self, part: str, document: Json, etag: str) -> None:
        try:
            super().save(part, document, etag)
        except AccessDenied as error:
            if error.details.get("Field") != "target_bucket":
                raise
            source = {"source_bucket": self.bucket, "prefix": document.get("target_prefix", "")}
            self.api.post(f"buckets/{document['target_bucket']}/log-sources", source)
            super().save(part, document, etag)


@page("buckets/<str:bucket>/logging/", "bucket_logging")
class LoggingView(LogTargetPage):
    tab, template = "logging", "forms"
    cards = (LoggingForm,)
