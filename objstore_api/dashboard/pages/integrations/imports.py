"""The guided import from MinIO or S3: connect, choose, dry run, copy, cut over and report.

Its forms are sent by htmx, because a page that is rendered again would lose the chosen file.
"""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.urls import reverse

from objstore_api.dashboard.pages.integrations.base import FormPage, Integration, IntegrationPage
from objstore_api.dashboard.pages.integrations.forms import IntegrationForm, errors_into_fields
from objstore_api.dashboard.pages.integrations.import_forms import (
    CutOverForm,
    NextRunForm,
    RepeatForm,
    ScopeForm,
    SourceForm,
    StartForm,
)
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import InvalidRequest, OperationAborted
from objstore_features.replication.sending.report_text import differs

IMPORTS = Integration(
    tab="import",
    noun="import",
    icon="import",
    purpose="Copy buckets, their settings and users from MinIO or S3. The source is never changed.",
    resource="remotes",
    form=SourceForm,
)
_STEPS = ("Connect", "Choose", "Dry run", "Copy", "Cut over", "Report")
_JOB_ACTIONS = {"pause": "Paused", "resume": "Resumed", "retry": "Restarted", "cancel": "Cancelled"}
_ENDED = ("finished", "cancelled")
# For the findings that have no detail of their own.
_MEANINGS = {
    "missing": "It is at the source, but is missing or has another size here.",
    "extra": "It is only here, and was kept.",
    "order": "Its versions are in another order here. Delete them here and import again.",
}


class ImportPage(IntegrationPage):
    integration = IMPORTS
    steps = _STEPS

    def start(self, body: Json) -> HttpResponse:
        """Start a run, and go to its page."""
        run = self.api.post("imports", body)
        return self.redirect(reverse("ui:integrations_import_run", args=[run["id"]]))


@page("integrations/import/", "integrations_import")
class ImportListView(ImportPage):
    def get(self, request: HttpRequest) -> HttpResponse:
        return self.show("imports", **self.api.get("imports", cursor=self.cursor or None, limit=20))


@page("integrations/import/new/", "integrations_import_new")
class ImportConnectView(ImportPage, FormPage):
    template = "import_connect"

    def title(self, name: str) -> str:
        return "Import from MinIO or S3"

    def show_form(self, name: str, form: IntegrationForm, **context: Any) -> HttpResponse:
        remotes = self.api.get("remotes", limit=1000)["results"]
        return super().show_form(name, form, step="Connect", remotes=remotes)

    def added(self, created: Json, form: IntegrationForm) -> HttpResponse:
        return self.redirect(reverse("ui:integrations_import_scope", args=[created["name"]]))


@page("integrations/import/from/<str:name>/", "integrations_import_scope")
class ImportScopeView(ImportPage):
    def get(self, request: HttpRequest, name: str) -> HttpResponse:
        tenant = self.api.get(f"remotes/{name}")["tenant"] or self.tenant.name
        try:
            listed, error = self.api.get(f"remotes/{name}/buckets")["buckets"], ""
        except InvalidRequest as refusal:
            listed, error = [], refusal.message
        form = ScopeForm(listed=listed, initial={"tenant": tenant})
        return self.show(
            "import_scope", title=f"Import from {name}", step="Choose", form=form, error=error
        )

    def post(self, request: HttpRequest, name: str) -> HttpResponse:
        # Starting the run checks each bucket at the source.
        form = ScopeForm(request.POST, request.FILES, listed=request.POST.getlist("buckets"))
        if form.is_valid():
            with errors_into_fields(form):
                return self.start(form.body() | {"remote": name})
        return self.show("result", form=form, failure="The dry run was not started.")


@page("integrations/import/<uuid:import_id>/", "integrations_import_run")
class ImportRunView(ImportPage):
    def get(self, request: HttpRequest, import_id: UUID) -> HttpResponse:
        run = self.api.get(f"imports/{import_id}")
        if request.GET.get("format") == "json":
            headers = {"Content-Disposition": f'attachment; filename="import-{import_id}.json"'}
            return JsonResponse(run, headers=headers, json_dumps_params={"indent": 2})
        # Polling replaces only the progress. Another state has other forms, so it reloads the page.
        if request.GET.get("shown", run["state"]) != run["state"]:
            return self.redirect(request.path)
        form_class = _next_form(run)
        return self.show(
            "import_run",
            title=f"Import from {run['remote']}",
            step=_step(run),
            run=run,
            is_open=run["state"] not in _ENDED,
            differs=differs(run),
            findings=[
                {"detail": _MEANINGS.get(one["problem"], "")} | one for one in run["findings"]
            ],
            finding_count=sum(run["problems"].values()),
            form=form_class(run=run) if form_class else None,
            is_cut_over=run["mode"] == "follow" and run["state"] != "cancelled",
        )

    def post(self, request: HttpRequest, import_id: UUID) -> HttpResponse:
        run, action = self.api.get(f"imports/{import_id}"), request.POST.get("do", "")
        if action in _JOB_ACTIONS and run["job_id"]:
            self.api.post(f"jobs/{run['job_id']}/{action}")
            return self.done(f"{_JOB_ACTIONS[action]} the import.")
        if action or (form_class := _next_form(run)) is None:
            raise OperationAborted(f"The import is {run['state']}, so that is no longer possible.")
        form = form_class(request.POST, request.FILES, run=run)
        if form.is_valid():
            with errors_into_fields(form):
                self._refuse_other_run(run)
                if endpoint := form.cleaned_data.get("endpoint"):
                    self.api.patch(f"remotes/{run['remote']}", {"endpoint": endpoint})
                return self.start(form.body())
        return self.show("result", form=form, failure="Nothing was started.")

    def _refuse_other_run(self, run: Json) -> None:
        """The request would join or finish that run, whose buckets may be others."""
        for other in self.api.get("imports")["results"]:
            is_following = other["mode"] == "follow" and other["state"] not in _ENDED
            if is_following and other["remote"] == run["remote"] and other["id"] != run["id"]:
                raise OperationAborted(
                    f"Another import follows {run['remote']}. Finish or cancel it first."
                )


def _next_form(run: Json) -> type[NextRunForm] | None:
    if run["state"] == "following":
        return CutOverForm
    if run["mode"] == "follow" and run["finished"]:
        return RepeatForm if run["problems"] else None
    if run["state"] == "finished" or (run["state"] == "cancelled" and run["mode"] != "dry_run"):
        return StartForm
    return None


def _step(run: Json) -> str:
    if run["mode"] == "dry_run":
        return "Dry run"
    if run["finished"]:
        return "Report"
    return "Cut over" if run["synced_at"] or run["finish_requested"] else "Copy"
