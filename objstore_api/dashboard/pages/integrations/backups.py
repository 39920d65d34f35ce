"""Database backups: their state, destination and schedule."""

from __future__ import annotations

from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.pages.integrations.base import FormPage, Integration, IntegrationPage
from objstore_api.dashboard.pages.integrations.forms import IntegrationForm, errors_into_fields
from objstore_api.dashboard.pages.integrations.storage_form import StorageForm
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.settings import values
from objstore_core.base.wording import counted
from objstore_features.backup.settings import SCHEDULE_FIELDS, variable


class DestinationForm(StorageForm):
    def adapt(self) -> None:
        super().adapt()
        self.drop("name")

    def body(self) -> Json:
        return self.test_body()


def _in_words(duration_s: int) -> str:
    """Spells out the unit, since somebody who types 3M may mean months."""
    for unit, length_s in (("day", 86_400), ("hour", 3600), ("minute", 60)):
        if duration_s % length_s == 0:
            return counted(duration_s // length_s, unit)
    return counted(duration_s, "second")


class SecondsField(forms.CharField):
    """A duration, typed with its unit."""

    def prepare_value(self, value: Any) -> Any:
        if not isinstance(value, int | float):
            return value
        for unit, length_s in (("d", 86_400), ("h", 3600), ("m", 60)):
            if value % length_s == 0:
                return f"{value // length_s:.0f}{unit}"
        return f"{value:.0f}s"

    def clean(self, value: Any) -> int:
        text = super().clean(self.prepare_value(value))
        try:
            # A bare number would count seconds, and "7" would then expire a week of backups.
            if text[-1].isalpha():
                return round(values.number(values.without_time_units(text)))
        except ValueError:
            pass
        raise forms.ValidationError("Enter a duration with its unit, such as 12h or 7d.")


class ScheduleForm(forms.Form):
    enabled = forms.BooleanField(
        label="Take backups and archive the write-ahead log", required=False
    )
    interval_s = SecondsField(
        label="Time between base backups", max_length=40, help_text="Such as 12h or 1d."
    )
    keep_s = SecondsField(
        label="Keep backups for", max_length=40, help_text="The newest verified one never expires."
    )
    keep_at_most = forms.IntegerField(
        label="Keep at most",
        min_value=1,
        help_text="This many backups, even if they cover less time.",
    )

    def __init__(self, data: Any, schedule: Json) -> None:
        super().__init__(data, initial=schedule)
        for name in schedule["set_on_host"]:
            self.fields[name].disabled = True
            self.fields[name].help_text = f"This host was started with {variable(name)}."

    def changes(self) -> Json:
        """The settings that the user has changed."""
        return {
            name: self.cleaned_data[name]
            for name in SCHEDULE_FIELDS
            if not self.fields[name].disabled and self.cleaned_data[name] != self.initial[name]
        }

    def clean(self) -> None:
        """Ask before anything that cannot be undone. The answer holds only for these values."""
        if self.errors or not (loss := self._loss()):
            return
        name = "accept_" + "_".join(str(self.cleaned_data[one]) for one in SCHEDULE_FIELDS)
        self.fields[name] = forms.BooleanField(label="I accept this", required=False)
        if not self.data.get(name):
            self.add_error(name, loss)

    def _loss(self) -> str:
        changes, losses = self.changes(), []
        if any(changes[n] < self.initial[n] for n in ("keep_s", "keep_at_most") if n in changes):
            period = _in_words(self.cleaned_data["keep_s"])
            losses.append(
                f"Backups that are not needed for the last {period}, or are not"
                f" among the newest {self.cleaned_data['keep_at_most']}, are deleted for good."
            )
        if changes.get("enabled") is False:
            losses.append("The database cannot be restored to a time at which backups were off.")
        return " ".join(losses)


BACKUPS = Integration(
    tab="backups",
    noun="destination",
    icon="database-backup",
    purpose="Backups hold the database, not the objects or the keys.",
    resource="backups",
    form=DestinationForm,
)


@page("integrations/backups/", "integrations_backups")
class BackupsView(IntegrationPage):
    integration = BACKUPS

    def get(self, request: HttpRequest) -> HttpResponse:
        return self.show(
            "backups",
            status=self.api.get("backups"),
            destination=self.api.get("backups/destination"),
            schedule=self.api.get("backups/schedule"),
        )

    def post(self, request: HttpRequest) -> HttpResponse:
        match request.POST.get("do"):
            case "test":
                return self.done(self.test({}))
            case "create":
                self.api.post("backups")
                return self.done("Queued a backup.")
            case "remove":
                self.api.delete("backups/destination")
                return self.done("Removed the destination. New backups go to the drives.")
        raise InvalidArgument("Unknown action.")


@page("integrations/backups/destination/", "integrations_backups_destination")
class BackupDestinationView(FormPage):
    integration = BACKUPS
    template = "backup_form"

    def title(self, name: str) -> str:
        return "Backup destination"

    def form(self, name: str, data: Any) -> IntegrationForm | None:
        present = self.api.get("backups/destination")
        if present["origin"] == "saved" and present["backend"] == self.request.GET.get("kind"):
            return DestinationForm(data, kind=present["backend"], saved=present)
        return super().form(name, data)

    def save(self, name: str, form: IntegrationForm) -> HttpResponse:
        self.api.put("backups/destination", form.body())
        return self.done("Saved the destination.", BACKUPS.url)


@page("integrations/backups/schedule/", "integrations_backups_schedule")
class BackupScheduleView(IntegrationPage):
    integration = BACKUPS

    def get(self, request: HttpRequest) -> HttpResponse:
        form = ScheduleForm(None, self.api.get("backups/schedule"))
        return self.show("form", title="Backup schedule", form=form)

    def post(self, request: HttpRequest) -> HttpResponse:
        form = ScheduleForm(request.POST, self.api.get("backups/schedule"))
        if form.is_valid():
            if not form.changes():
                return self.done("The schedule is unchanged.", BACKUPS.url)
            with errors_into_fields(form):
                self.api.patch("backups/schedule", form.changes())
                return self.done("Saved the schedule.", BACKUPS.url)
        return self.show("form", title="Backup schedule", form=form)
