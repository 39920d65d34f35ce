"""The selected objects and folders: running a batch on them, restoring, and a job's progress."""

from __future__ import annotations

import json
from collections.abc import Sequence
from hashlib import sha256
from typing import Any
from urllib.parse import unquote

from django.contrib import messages
from django.http import HttpRequest, HttpResponse

from objects.services.batches.batch import MAX_ITEMS
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import (
    InvalidArgument,
)
from objstore_core.base.wording import counted

UNDO_SESSION_KEY = "dashboard_undo"
SHOWN_FAILURES = 3
MAX_FOLDERS = 100
MAX_SELECTED = 1000
_DONE = {"delete": "Deleted", "restore": "Restored", "copy": "Copied", "move": "Moved"}


def fingerprint(effect: object) -> str:
    """Ties a confirmation to the effect that the user was shown."""
    return sha256(json.dumps(effect, sort_keys=True).encode()).hexdigest()


class SelectionPage(BucketPage):
    def selected(self, field: str) -> list[str]:
        """Values are percent-encoded, because browsers rewrite line breaks in forms."""
        values = dict.fromkeys(" ".join(self.request.POST.getlist(field)).split())
        if len(values) > MAX_SELECTED:
            raise InvalidArgument(f"Select at most {MAX_SELECTED:,} rows.")
        return [unquote(one) for one in values]

    def selection_fields(self) -> list[tuple[str, str]]:
        """Hidden fields that carry the selection to the next step."""
        posted = self.request.POST
        return [(name, " ".join(posted.getlist(name))) for name in ("key", "folder", "version")]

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
        body = {"operation": operation, "operations": operations}
        results = self.api.send("POST", "batch", body, headers=self.mfa_headers).data["results"]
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


@page("buckets/<str:bucket>/restore/", "bucket_restore")
class RestoreView(SelectionPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        """Return the folder to an earlier time, or undo the deletion of keys."""
        if at := request.POST.get("at"):
            return self.finish([self.start_job("restore", self.prefix, at=at)])
        self.run_batch("restore", [{"key": key} for key in self.selected("key")])
        return self.finish()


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
