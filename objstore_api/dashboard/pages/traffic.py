"""Requests and bytes by day, with their CSV export."""

from __future__ import annotations

from datetime import timedelta

from django import forms
from django.http import HttpRequest, HttpResponse
from django.utils.http import urlencode

from objstore_api.dashboard.form_fields import SuggestingInput
from objstore_api.dashboard.pages.access import PAGE_SIZE, AccessView
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import errors_into
from objstore_api.rest.router import PREFIX
from objstore_core.base import clock
from objstore_core.tenants.models import Role

_USUAL_PERIOD = timedelta(days=6)


class TrafficFilter(forms.Form):
    tenant = forms.CharField(required=False)
    bucket = forms.CharField(required=False)
    by = forms.ChoiceField(label="Rows", choices=[("bucket", "By bucket"), ("tenant", "By tenant")])
    since = forms.DateField(label="From", required=False, widget=forms.DateInput({"type": "date"}))
    until = forms.DateField(label="To", required=False, widget=forms.DateInput({"type": "date"}))


@page("access/usage/", "daily_usage")
class DailyUsageView(AccessView):
    role = Role.TENANT_ADMIN

    def get(self, request: HttpRequest) -> HttpResponse:
        usual = {"by": "bucket", "since": str(clock.now().date() - _USUAL_PERIOD)}
        form = TrafficFilter(usual | request.GET.dict())
        form.fields["bucket"].widget = SuggestingInput(self.bucket_names)
        if not self.identity.is_operator:
            del form.fields["tenant"]
        if form.is_valid():
            with errors_into(form):
                given = {name: value for name, value in form.cleaned_data.items() if value}
                found = self.api.get("usage/daily", **given, cursor=self.cursor, limit=PAGE_SIZE)
                export = f"/{PREFIX}usage/daily.csv?{urlencode(given)}"
                return self.show("usage", "Usage", form=form, export=export, **found)
        return self.show("usage", "Usage", form=form)
