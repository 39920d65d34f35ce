"""A key for an app, with all that the app needs to connect; and the name of any key."""

from __future__ import annotations

from functools import cached_property
from typing import cast

from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from objects.services.client_settings import ClientSettings
from objstore_api.dashboard.access_forms import KeyNameForm, NewAppKeyForm, secrets_of
from objstore_api.dashboard.form_fields import BucketsField
from objstore_api.dashboard.pages.access import AccessView
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import errors_into
from objstore_api.rest.configuration import Json
from objstore_core.tenants.models import Role


@page("access/keys/app/", "app_key")
class AppKeyView(AccessView):
    role = Role.TENANT_USER

    @cached_property
    def chosen_tenant(self) -> str | None:
        """A link from a bucket's page names its owner."""
        named = self.request.GET.get("tenant") if self.identity.is_operator else None
        return named or super().chosen_tenant

    def get(self, request: HttpRequest) -> HttpResponse:
        initial = {
            name: request.GET.get(name) for name in ("name", "access") if name in request.GET
        }
        initial["buckets"] = request.GET.get("bucket")
        form = NewAppKeyForm(self.api, "app-keys", initial=initial)
        cast(BucketsField, form.fields["buckets"]).offer(self.bucket_names)
        if form.is_valid():
            with errors_into(form):
                return self._created(form.send(form.body()))
        return self.show("app_key_form", "Access keys", form=form)

    post = get

    def _created(self, key: Json) -> HttpResponse:
        names = ("endpoint", "region", "prefix", "access_key", "secret_key")
        client = ClientSettings(bucket=key["buckets"][0], **{name: key[name] for name in names})
        secrets = {"Endpoint": client.endpoint, **secrets_of(key)}
        snippets = client.snippets(writes=key["access"] != "read")
        return self.show(
            "app_key", "Access keys", key=key, client=client, secrets=secrets, snippets=snippets
        )


@page("access/keys/<path:item>/name/", "keys_name")
class KeyNameView(AccessView):
    role = Role.TENANT_USER

    def get(self, request: HttpRequest, item: str) -> HttpResponse:
        path, back = f"access-keys/{item}", reverse("ui:keys")
        form = KeyNameForm(self.api, path, initial=self.api.get(path))
        if form.save() is not None:
            return self.done("Renamed.", back)
        return self.show("form", "Access keys", form=form, subject=item, kind={"url": back})

    post = get
