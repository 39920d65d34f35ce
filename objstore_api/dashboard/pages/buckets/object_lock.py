"""The retention and legal hold of one object."""

from __future__ import annotations

from datetime import datetime, time
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse
from django.utils import timezone

from buckets.configuration.object_lock import COMPLIANCE
from objects.services.denials import probing
from objects.values.lock_state import BYPASS, future_date
from objstore_api.dashboard.form_fields import require_typed
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.fields import date_field, flag
from objstore_api.dashboard.pages.buckets.protection import MODES
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import errors_into
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import AccessDenied, InvalidArgument, InvalidRequest


class RetentionForm(forms.Form):
    mode = forms.ChoiceField(label="Retention", required=False, choices=MODES)
    until = date_field("Until the end of")
    bypass = flag(
        "Bypass governance retention",
        help_text="Needed to shorten or remove it, or to change its mode.",
    )
    confirm = forms.CharField(
        label=f"Type {COMPLIANCE} to confirm",
        required=False,
        widget=forms.TextInput({"autocomplete": "off"}),
    )

    def __init__(self, view: BucketPage, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        if self.data.get("mode") != COMPLIANCE:
            del self.fields["confirm"]
        if not view.may("s3:BypassGovernanceRetention", view.key):
            del self.fields["bypass"]


@page("buckets/<str:bucket>/object/lock/", "bucket_lock_object")
class LockObjectView(BucketPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        back = self.url("object", key=self.key, version=self.version)
        if "hold" in request.POST:
            on = request.POST["hold"] == "on"
            path = f"{self.resource}/object-legal-hold/{self.key}"
            self.api.put(path, {"legal_hold": on}, versionId=self.version)
            return self.done(f"{'Placed' if on else 'Removed'} the legal hold.", back)
        form = RetentionForm(self, request.POST)
        version, until = self.version, None
        if form.is_valid():
            with errors_into(form):
                version = version or self._current_version()
                until = self._until(form.cleaned_data, version)
                if form.cleaned_data["mode"] != COMPLIANCE or self._is_confirmed(form, until):
                    self._save(form.cleaned_data, until, version)
                    return self.done("Saved the retention.", back)
        return self.show(
            "retention",
            title="Retention",
            form=form,
            until=until and until.isoformat(),
            version=version,
            back=back,
        )

    def _current_version(self) -> str | None:
        """The confirmation names it, so that a later upload is not locked in its place."""
        try:
            with probing():
                head = self.api.send("HEAD", f"{self.resource}/objects/{self.key}")
        except AccessDenied, InvalidRequest:
            listed = self.if_allowed("versions", key=self.key, limit=1)
            return listed["results"][0]["version_id"] if listed and listed["results"] else None
        return str(head["x-amz-version-id"])

    def _until(self, given: Json, version: str | None) -> datetime | None:
        """The saved day keeps its exact time, which may have been set in another time zone."""
        mode, day = given["mode"], given["until"]
        saved = self.if_allowed(f"object-retention/{self.key}", versionId=version) or {}
        until = datetime.fromisoformat(saved["retain_until"]) if saved.get("mode") else None
        if until and day == timezone.localdate(until):
            return future_date(until) if mode else None
        if bool(mode) != bool(day):
            raise InvalidArgument("Choose both a retention mode and a date, or neither.")
        if not day:
            return None
        zone = timezone.get_current_timezone()
        return future_date(datetime.combine(day, time(23, 59, 59), zone))

    def _is_confirmed(self, form: RetentionForm, until: datetime | None) -> bool:
        """The confirmation counts only for the date that was shown beside it."""
        is_shown = until is not None and self.request.POST.get("seen") == until.isoformat()
        return is_shown and require_typed(form, "confirm", COMPLIANCE)

    def _save(self, given: Json, until: datetime | None, version: str | None) -> None:
        self.api.send(
            "PUT",
            f"{self.resource}/object-retention/{self.key}",
            {"mode": given["mode"] or None, "retain_until": until and until.isoformat()},
            query={"versionId": version},
            headers={BYPASS: "true" if given.get("bypass") else None},
        )
