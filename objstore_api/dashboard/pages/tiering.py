"""Tiering by access: the levels and what they hold, and the reserved drive groups."""

from __future__ import annotations

from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse

from buckets.access_levels import DEFAULT_DAYS, FREQUENT, level_name
from objects.services.tiers.access.preview import MAX_IN_DAYS
from objects.tiers.registered import remote_names
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import PageView, errors_into
from storage_nodes.cluster import groups
from storage_nodes.policy import group_name

_PLACES = {"storage_policy": "Policy", "drive_group": "Drive group", "tier": "Remote tier"}


def _options(names: list[str]) -> list[tuple[str, str]]:
    return [("", "–"), *((name, name) for name in names)]


class LevelForm(forms.Form):
    days = forms.IntegerField(label="After days unread", min_value=1)
    storage_policy = forms.CharField(required=False, help_text="Such as ec-8-4@cold.")
    drive_group = forms.ChoiceField(
        label="Or a drive group", required=False, help_text="Each bucket keeps its own policy."
    )
    tier = forms.ChoiceField(label="Or a remote tier", required=False)
    in_days = forms.IntegerField(
        label="Preview this many days ahead",
        required=False,
        initial=0,
        min_value=0,
        max_value=MAX_IN_DAYS,
    )

    def __init__(self, data: Any, level: dict[str, Any]) -> None:
        super().__init__(data, initial=level)
        fields: dict[str, Any] = self.fields
        fields["drive_group"].choices = _options(groups.names())
        fields["tier"].choices = _options(remote_names())
        if level["level"] not in DEFAULT_DAYS:
            del fields["days"]
        if level["level"] == FREQUENT:
            del fields["tier"]


class ReservationForm(forms.Form):
    drive_group = forms.ChoiceField()
    tenant = forms.CharField()

    def __init__(self, data: Any) -> None:
        super().__init__(data, auto_id="reserve-%s")
        field: Any = self.fields["drive_group"]
        field.choices = _options(groups.names())


@page("tiering/", "tiering")
class TieringView(PageView):
    section = "tiering"

    def get(self, request: HttpRequest) -> HttpResponse:
        if "level" in request.GET:
            return self._editor(None)
        return self._overview(ReservationForm(None))

    def post(self, request: HttpRequest) -> HttpResponse:
        if "level" in request.GET:
            return self._editor(request.POST)
        if "unmap" in request.POST:
            self.api.delete(f"tiering/levels/{level_name(request.POST['unmap'])}")
            return self.done("Unmapped the level.")
        if "release" in request.POST:
            self.api.delete(f"group-reservations/{group_name(request.POST['release'])}")
            return self.done("The group is open to all tenants.")
        form = ReservationForm(request.POST)
        if form.is_valid():
            with errors_into(form):
                given = form.cleaned_data
                path = f"group-reservations/{given['drive_group']}"
                self.api.put(path, {"tenant": given["tenant"]})
                return self.done("Reserved the group.")
        return self._overview(form)

    def _overview(self, form: ReservationForm) -> HttpResponse:
        levels = self.api.get("tiering/levels")["results"]
        for level in levels:
            places = (f"{label} {level[name]}" for name, label in _PLACES.items() if level[name])
            level["place"] = next(places, "")
        context = {
            "title": "Tiering",
            "levels": levels,
            "is_tracking": any(level["mapped"] for level in levels),
            "access_usage": self.api.get("tiering/usage"),
            "reservations": self.api.get("group-reservations")["results"],
            "form": form,
        }
        return self.render("dashboard/tiering/overview.html", context)

    def _editor(self, data: Any) -> HttpResponse:
        name = level_name(self.request.GET["level"])
        level = next(
            one for one in self.api.get("tiering/levels")["results"] if one["level"] == name
        )
        form, preview = LevelForm(data, level), None
        if form.is_valid():
            with errors_into(form):
                change = dict(form.cleaned_data)
                in_days = change.pop("in_days") or 0
                if "save" in data:
                    self.api.patch(f"tiering/levels/{name}", change)
                    return self.done("Saved the level.", self.request.path)
                asked = {"change": change | {"level": name}, "in_days": in_days}
                preview = self.api.post("tiering/preview", asked) | {"in_days": in_days}
        context = {"title": "Tiering", "level": name, "form": form, "preview": preview}
        return self.render("dashboard/tiering/level.html", context)
