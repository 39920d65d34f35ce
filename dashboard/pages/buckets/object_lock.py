"""The retention and legal hold of one object."""

from __future__ import annotations

from datetime import UTC, datetime, time

from django import forms
from django.http import HttpRequest, HttpResponse

from core.errors import InvalidArgument
from dashboard.pages.buckets.base import BucketPage
from dashboard.pages.buckets.fields import date_field, flag
from dashboard.pages.buckets.protection import MODES
from dashboard.router import page
from objects.values.lock_state import BYPASS


class RetentionForm(forms.Form):
    mode = forms.ChoiceField(label="Retention", required=False, choices=MODES)
    until = date_field("Until the end of (UTC)")
    bypass = flag("Bypass governance retention", help_text="Needed to shorten or remove it.")


@page("buckets/<str:bucket>/object/lock/", "bucket_lock_object")
class LockObjectView(BucketPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        back = self.url("object", key=self.key, version=self.version)
        if "hold" in request.POST:
            on = request.POST["hold"] == "on"
            path = f"{self.resource}/object-legal-hold/{self.key}"
            self.api.put(path, {"legal_hold": on}, versionId=self.version)
            return self.done(f"{'Placed' if on else 'Removed'} the legal hold.", back)
        form = RetentionForm(request.POST)
        if not form.is_valid():
            raise InvalidArgument("Choose a mode and a valid date.")
        mode, day = form.cleaned_data["mode"] or None, form.cleaned_data["until"]
        until = datetime.combine(day, time(23, 59, 59), UTC) if mode and day else None
        self.api.send(
            "PUT",
            f"{self.resource}/object-retention/{self.key}",
            {"mode": mode, "retain_until": until},
            query={"versionId": self.version},
            headers={BYPASS: "true" if form.cleaned_data["bypass"] else None},
        )
        return self.done("Saved the retention.", back)
