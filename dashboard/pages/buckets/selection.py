"""Deleting, restoring, copying and moving the selected objects and folders."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import Any
from urllib.parse import quote, unquote

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse

from core import clock
from core.errors import (
    InvalidArgument,
    PreconditionFailed,
)
from core.wording import counted
from dashboard.pages.buckets.base import BucketPage
from dashboard.pages.buckets.fields import (
    exact_text,
    folder_path,
)
from dashboard.router import page
from dashboard.views import errors_into
from objects.services.batches.batch import MAX_ITEMS
from rest.configuration import Json

UNDO_SESSION_KEY = "dashboard_undo"
SHOWN_FAILURES = 3
MAX_FOLDERS = 100
_DONE = {"delete": "Deleted", "restore": "Restored", "copy": "Copied", "move": "Moved"}


class DestinationForm(forms.Form):
    bucket = forms.CharField(label="Destination bucket", max_length=63)
    path = exact_text("Destination folder", help_text="Leave it empty for the top of the bucket.")
    name = forms.CharField(strip=False, max_length=1024)


class SelectionPage(BucketPage):
    def selected(self, field: str) -> list[str]:
        """Values are percent-encoded, because browsers rewrite line breaks in forms."""
        return [unquote(one) for value in self.request.POST.getlist(field) for one in value.split()]

    def expand(self) -> tuple[list[str], list[str]]:
        """The keys that fit in one batch, and the folders that need a job instead."""
        keys, folders, large = self.selected("key"), self.selected("folder"), []
        if len(folders) > MAX_FOLDERS:
            raise InvalidArgument(f"Select at most {MAX_FOLDERS} folders.")
        for folder in folders:
            listed = self.api.get(f"{self.resource}/objects", prefix=folder, limit=MAX_ITEMS)
            if listed["next_cursor"] or len(keys) + len(listed["results"]) > MAX_ITEMS:
                large.append(folder)
            else:
                keys += [row["key"] for row in listed["results"]]
        if not keys and not large:
            raise InvalidArgument("Select at least one object.")
        return keys, large

    def run_batch(self, operation: str, items: list[Json], noun: str = "object") -> list[str]:
        """Report the outcome in messages, and return the keys that succeeded."""
        if not items:
            return []
        operations = [{"bucket": self.bucket, **item} for item in items]
        results = self.api.post("batch", {"operation": operation, "operations": operations})[
            "results"
        ]
        if succeeded := [one["key"] for one in results if not one["error"]]:
            messages.success(self.request, f"{_DONE[operation]} {counted(len(succeeded), noun)}.")
        if failed := [f"{one['key']}: {one['error']['detail']}" for one in results if one["error"]]:
            examples = " ".join(failed[:SHOWN_FAILURES])
            messages.error(
                self.request, f"Could not {operation} {counted(len(failed), noun)}. {examples}"
            )
        return succeeded

    def start_job(self, operation: str, prefix: str, **options: Any) -> str:
        work = {"operation": operation, "bucket": self.bucket, "prefix": prefix, **options}
        return str(self.api.post("batch", work)["id"])

    def finish(self, jobs: Sequence[str] = (), **query: Any) -> HttpResponse:
        if jobs:
            return self.redirect(self.url("progress", prefix=self.prefix, job=jobs, **query))
        return self.redirect(self.url(prefix=self.prefix))


@page("buckets/<str:bucket>/delete/", "bucket_delete")
class DeleteView(SelectionPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        if request.POST.get("undoable") and not self.versioning.get("enabled"):
            raise PreconditionFailed("Versioning has been turned off, so nothing was deleted.")
        keys, folders = self.expand()
        # A point in time includes all writes of its second.
        before = (clock.now() - timedelta(seconds=1)).strftime("%Y-%m-%dT%H:%M:%S")
        deleted = self.run_batch("delete", [{"key": key} for key in keys])
        if self.versioning.get("enabled"):
            request.session[UNDO_SESSION_KEY] = {bucket: " ".join(map(quote, deleted))}
        return self.finish([self.start_job("delete", folder) for folder in folders], before=before)


@page("buckets/<str:bucket>/delete-versions/", "bucket_delete_versions")
class DeleteVersionsView(SelectionPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        named = (one.partition(":") for one in self.selected("version"))
        self.run_batch(
            "delete", [{"key": key, "version_id": version} for version, _, key in named], "version"
        )
        return self.redirect(self.url(prefix=self.prefix, versions=1))


@page("buckets/<str:bucket>/restore/", "bucket_restore")
class RestoreView(SelectionPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        """Return the folder to an earlier time, or undo the deletion of keys."""
        if at := request.POST.get("at"):
            return self.finish([self.start_job("restore", self.prefix, at=at)])
        self.run_batch("restore", [{"key": key} for key in self.selected("key")])
        return self.finish()


@page("buckets/<str:bucket>/copy/", "bucket_copy")
class CopyView(SelectionPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        """Ask for the destination, then copy or move. A single object or folder can be renamed."""
        sources = self.selected("folder") + self.selected("key")
        if not sources:
            raise InvalidArgument("Select at least one object.")
        operation = request.POST.get("operation", "")
        name = sources[0].removeprefix(self.prefix).removesuffix("/")
        initial = {"bucket": bucket, "path": self.prefix, "name": name}
        form = DestinationForm(
            request.POST if operation in ("copy", "move") else None, initial=initial
        )
        if len(sources) > 1 or not name or not name.isprintable():
            del form.fields["name"]
            name = ""
        if form.is_valid():
            given = form.cleaned_data
            folder = folder_path(given["path"]) if "path" in form.changed_data else self.prefix
            target = folder + given.get("name", "").removesuffix("/")
            with errors_into(form):
                return self._transfer(operation, self.prefix + name, given["bucket"], target)
        hidden = [(field, " ".join(request.POST.getlist(field))) for field in ("key", "folder")]
        return self.show("copy", form=form, sources=sources, hidden=hidden)

    def _transfer(self, operation: str, old: str, bucket: str, new: str) -> HttpResponse:
        if (bucket, new) == (self.bucket, old):
            raise InvalidArgument("Choose another bucket, folder or name.")
        keys, folders = self.expand()
        items = [
            {"key": key, "dest_bucket": bucket, "dest_key": new + key.removeprefix(old)}
            for key in keys
        ]
        if bucket == self.bucket:
            _check_overlap(
                folders,
                [item["dest_key"] for item in items],
                [new + one.removeprefix(old) for one in folders],
            )
        self.run_batch(operation, items)
        jobs = [
            self.start_job(
                operation, one, dest_bucket=bucket, dest_prefix=new + one.removeprefix(old)
            )
            for one in folders
        ]
        return self.finish(jobs)


def _check_overlap(folders: list[str], dest_keys: list[str], dest_folders: list[str]) -> None:
    """Jobs read their folders later, so no part of the same request may write there."""
    for folder in folders:
        if folder.startswith(tuple(dest_folders)) or any(
            one.startswith(folder) for one in dest_keys + dest_folders
        ):
            raise InvalidArgument(f"The destination overlaps the selected folder {folder}.")


@page("buckets/<str:bucket>/progress/", "bucket_progress")
class ProgressView(BucketPage):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        jobs = [self.api.get(f"batch/{job}") for job in request.GET.getlist("job")[:MAX_FOLDERS]]
        for job in jobs:
            job["active"] = job["state"] in ("queued", "running", "paused")
        return self.show("progress", jobs=jobs, active=any(job["active"] for job in jobs))

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        self.api.delete(f"batch/{request.POST.get('job')}")
        return self.done("Cancelled. What was already done stays done.")
