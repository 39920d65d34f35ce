"""The estimate of durability and availability, under assumptions that the operator can change."""

from __future__ import annotations

from dataclasses import fields

from django import forms
from django.http import HttpRequest, HttpResponse

from objects.services.reports.risk import text
from objects.services.reports.risk.model import Assumptions
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView


@page("cluster/durability/", "durability")
class DurabilityView(PageView):
    section = "cluster"

    def get(self, request: HttpRequest) -> HttpResponse:
        form = forms.Form(
            {n.name: request.GET.get(n.name) or n.default for n in fields(Assumptions)}
        )
        for one in fields(Assumptions):
            least, most, label = one.metadata.values()
            form.fields[one.name] = forms.FloatField(
                label=label, required=False, min_value=least, max_value=most
            )
        context = {"title": "Cluster", "assumptions": form, "left_out": text.LEFT_OUT}
        if form.is_valid():
            report = self.api.get("cluster/durability", **form.cleaned_data)
            context["estimate"] = text.sections(report)
        return self.render("dashboard/cluster/durability.html", context)
