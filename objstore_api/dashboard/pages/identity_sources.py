"""Testing and synchronizing an identity source. The lists and forms are collections of `access`."""

from __future__ import annotations

from django import forms
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.pages.access import AccessView
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import errors_into


class _PersonForm(forms.Form):
    username = forms.CharField(
        label="Name or DN", required=False, help_text="Optional. Shows what this person would get."
    )


@page("access/sources/<str:item>/test/", "sources_test")
class SourceTestView(AccessView):
    def get(self, request: HttpRequest, item: str) -> HttpResponse:
        path = f"identity-sources/{item}"
        source, result = self.api.get(path), None
        form = _PersonForm(request.POST if request.method == "POST" else None)
        if source["kind"] != "ldap":
            del form.fields["username"]
        if form.is_valid():
            with errors_into(form):
                result = self.api.post(f"{path}/test", form.cleaned_data)
        return self.show("source_test", "Sources", source=source, form=form, result=result)

    post = get


@page("access/sources/<str:item>/sync/", "sources_sync")
class SourceSyncView(AccessView):
    def post(self, request: HttpRequest, item: str) -> HttpResponse:
        counts = self.api.post(f"identity-sources/{item}/sync", {})
        message = f"Accounts checked: {counts['checked']}. Newly departed: {counts['departed']}."
        return self.done(message, "/ui/access/sources/")
