"""KMS keys: listing, creating, rotating and disabling them."""

from __future__ import annotations

from django import forms
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.access_forms import ApiForm
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView
from objstore_core.base.errors import InvalidArgument
from objstore_core.kms.providers.base import PROVIDERS
from objstore_core.tenants.models import Role, Tenant


class NewKmsKeyForm(ApiForm):
    title = "Create key"
    name = forms.CharField(help_text="Clients send it as the KMS key id.")
    provider = forms.ChoiceField(
        required=False,
        choices=[("", "The configured default"), *zip(PROVIDERS, PROVIDERS, strict=True)],
    )
    tenant = forms.ModelChoiceField(
        Tenant.objects.none(), required=False, empty_label="All tenants"
    )


@page("encryption/", "kms_keys")
class KmsKeysView(PageView):
    role = Role.TENANT_ADMIN
    section = "encryption"

    def get(self, request: HttpRequest) -> HttpResponse:
        form = NewKmsKeyForm(self.api, "kms-keys") if self.identity.is_operator else None
        if form is not None and form.save() is not None:
            return self.done("Created the key.")
        listed = self.api.get("kms-keys", cursor=self.cursor or None, limit=50)
        return self.render(
            "dashboard/kms.html", {"title": "Encryption keys", "form": form, **listed}
        )

    def post(self, request: HttpRequest) -> HttpResponse:
        self.identity.require(Role.OPERATOR)
        action, name = request.POST.get("do"), request.POST.get("item", "")
        if action is None:
            return self.get(request)
        if action not in ("rotate", "enable", "disable") or "/" in name:
            raise InvalidArgument("Unknown action.")
        if action == "rotate":
            self.api.post(f"kms-keys/{name}/rotate")
            return self.done(f"Rotated {name}. A job now rewraps its data keys.")
        self.api.patch(f"kms-keys/{name}", {"enabled": action == "enable"})
        return self.done(f"{action.capitalize()}d {name}.")
