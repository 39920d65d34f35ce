"""Emptying a bucket, after showing what it holds and asking for its name."""

from __future__ import annotations

from django import forms
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.form_fields import require_typed
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.fields import flag
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import errors_into
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import AccessDenied

_COUNTS = ("objects", "noncurrent_versions", "delete_markers", "open_uploads")


class EmptyForm(forms.Form):
    bypass_governance = flag("Also delete the versions under governance retention")
    confirm = forms.CharField(required=False, widget=forms.TextInput({"autocomplete": "off"}))


@page("buckets/<str:bucket>/empty/", "bucket_empty")
class EmptyView(BucketPage):
    tab = "settings"

    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        return self._page(EmptyForm())

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        form = EmptyForm(request.POST)
        if self._may_delete() and form.is_valid() and require_typed(form, "confirm", bucket):
            with errors_into(form):
                job = self.api.post(f"{self.resource}/empty", form.cleaned_data)
                return self.redirect(self.url("progress", job=job["id"]))
        return self._page(form)

    def _may_delete(self) -> bool:
        return self.may("s3:DeleteObject", "") or self.may("s3:DeleteObjectVersion", "")

    def _page(self, form: EmptyForm) -> HttpResponse:
        contents = self.api.get(f"{self.resource}/empty")
        if not self._may_delete():
            raise AccessDenied("You may not delete objects in this bucket.")
        if not (contents["governed_versions"] and self.may("s3:BypassGovernanceRetention", "")):
            del form.fields["bypass_governance"]
        form["confirm"].label = f"Type {self.bucket} to confirm"
        is_empty = not any(contents[name] for name in _COUNTS)
        return self.show(
            "empty",
            title="Empty bucket",
            form=form,
            contents=contents,
            is_empty=is_empty,
            replication=self._replication(),
        )

    def _replication(self) -> Json:
        """Where the deletes are replicated to, and how many changes are not yet sent."""
        if not self.versioning.get("enabled", True):
            return {}
        if (status := self.if_allowed("replication/status")) is None:
            return {"is_unknown": True}
        if not (links := status["results"]):
            return {}
        rules = self.api.get(f"{self.resource}/replication")["rules"]
        deleting = {
            one["destination"] for one in rules if one["enabled"] and one["version_deletes"]
        }
        return {
            "deletes_at": sorted(deleting),
            "pending": sum(one["pending_objects"] for one in links),
        }
