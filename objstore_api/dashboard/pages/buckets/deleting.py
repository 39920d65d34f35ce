"""Deleting objects, folders and versions. A permanent delete first shows what goes."""

from __future__ import annotations

from datetime import timedelta
from itertools import islice
from urllib.parse import quote

from django.http import HttpRequest, HttpResponse

from objects.services.denials import probing
from objstore_api.dashboard.pages.buckets.folders import find_object, objects_below, pages
from objstore_api.dashboard.pages.buckets.selection import (
    UNDO_SESSION_KEY,
    SelectionPage,
    fingerprint,
)
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, InvalidArgument, PreconditionFailed

MAX_COUNTED_OBJECTS = 20_000


@page("buckets/<str:bucket>/delete/", "bucket_delete")
class DeleteView(SelectionPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        """With `review`, ask first, and again if the selection has changed since."""
        if request.POST.get("undoable") and not self.versioning.get("enabled"):
            raise PreconditionFailed("Versioning has been turned off, so nothing was deleted.")
        keys, folders = self.expand()
        if request.POST.get("review") and not request.POST.get("regardless"):
            entries = self._entries()
            if request.POST.get("seen") != (seen := fingerprint(entries)):
                return self.show(
                    "delete",
                    entries=entries,
                    seen=seen,
                    count=sum(one["count"] for one in entries),
                    size=sum(one["size"] or 0 for one in entries),
                    truncated=any(one.get("truncated") for one in entries),
                )
        # A point in time includes all writes of its second.
        before = (clock.now() - timedelta(seconds=1)).strftime("%Y-%m-%dT%H:%M:%SZ")
        deleted = self.run_batch("delete", [{"key": key} for key in keys])
        if self.versioning.get("enabled"):
            request.session[UNDO_SESSION_KEY] = {bucket: " ".join(map(quote, deleted))}
        return self.finish([self.start_job("delete", folder) for folder in folders], before=before)

    def _entries(self) -> list[Json]:
        entries, budget = [], MAX_COUNTED_OBJECTS
        for folder in self.selected("folder"):
            rows = list(islice(objects_below(self.api, self.bucket, folder), budget + 1))
            truncated, size = len(rows) > budget, sum(row["size"] for row in rows)
            entries.append(
                {
                    "key": folder,
                    "is_folder": True,
                    "count": len(rows),
                    "size": size,
                    "truncated": truncated,
                }
            )
            budget = max(budget - len(rows), 0)
        for key in self.selected("key"):
            try:
                with probing():
                    row = find_object(self.api, self.bucket, key)
            except AccessDenied:
                row = {"key": key, "size": None}
            if row is not None:
                entries.append(row | {"count": 1})
        if not entries:
            raise InvalidArgument("The selected objects no longer exist.")
        return entries


@page("buckets/<str:bucket>/delete-versions/", "bucket_delete_versions")
class DeleteVersionsView(SelectionPage):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        """With `review`, ask first, and again if the versions have changed since."""
        parts = (one.partition(":") for one in self.selected("version"))
        if not (named := [(key, version) for version, _, key in parts]):
            raise InvalidArgument("Select at least one version.")
        if request.POST.get("review"):
            rows = self._rows(named)
            if request.POST.get("seen") != (seen := fingerprint(rows)):
                size = sum(row["size"] for row in rows)
                return self.show(
                    "delete", entries=rows, seen=seen, count=len(rows), size=size, of_versions=True
                )
        self.run_batch(
            "delete", [{"key": key, "version_id": version} for key, version in named], "version"
        )
        return self.redirect(self.url(prefix=self.prefix, versions=1))

    def _rows(self, named: list[tuple[str, str]]) -> list[Json]:
        rows = []
        for key in dict(named):
            wanted = {version for one, version in named if one == key}
            listing = pages(self.api, f"{self.resource}/versions", key=key)
            found = (
                row
                for listed in listing
                for row in listed["results"]
                if row["version_id"] in wanted
            )
            rows += list(islice(found, len(wanted)))
        if not rows:
            raise InvalidArgument("The selected versions no longer exist.")
        return rows
