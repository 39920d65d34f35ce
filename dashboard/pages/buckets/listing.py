"""A folder: its objects now or at an earlier time, its versions, or the results of a search."""

from __future__ import annotations

from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse

from core import clock
from core.errors import (
    InvalidArgument,
    PreconditionFailed,
)
from dashboard.pages.buckets.base import BucketPage
from dashboard.pages.buckets.downloads import BINARY, media_type
from dashboard.pages.buckets.fields import (
    date_field,
    exact_text,
    folder_path,
    number,
)
from dashboard.pages.buckets.selection import UNDO_SESSION_KEY
from dashboard.router import page
from rest.configuration import Json
from rest.fields import Instant

_ICONS = {"image": "image", "video": "film", "audio": "music", "text": "file-text"}
PAGE_SIZE = 100
# How long to follow empty pages before asking the user whether to go on.
SCAN_S = 2


class SearchForm(forms.Form):
    contains = exact_text("Path contains")
    content_type = forms.CharField(required=False, help_text="image/png or image/*")
    tag = forms.CharField(required=False, help_text="NAME=VALUE, or NAME")
    metadata = forms.CharField(required=False, help_text="NAME=VALUE, or NAME")
    min_size = number("At least (bytes)", 0)
    max_size = number("At most (bytes)", 0)
    modified_after = date_field("Modified from")
    modified_before = date_field("Modified before")


@page("buckets/<str:bucket>/", "bucket_objects")
class FolderView(BucketPage):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        if self.chosen_tenant and self.tenant.suspended:
            messages.warning(request, "The tenant is suspended, so its objects are closed.")
            return self.redirect(self.url("settings"))
        given = request.GET
        filters = {
            name: given[name] for name in ("name", *SearchForm.base_fields) if given.get(name)
        }
        kept: Json = {}
        if filters:
            mode, listed = "search", self._list("search", **filters)
        elif given.get("versions"):
            mode, listed, kept = "versions", self._list("versions", delimiter="/"), {"versions": 1}
        else:
            kept = {"at": given.get("at") or None}
            mode = "past" if kept["at"] else "current"
            listed = self._list("objects", delimiter="/", **kept)
        folders = [
            {
                "prefix": prefix,
                "name": prefix.removeprefix(self.prefix),
                "url": self.url(prefix=prefix, **kept),
            }
            for prefix in listed.get("prefixes", ())
        ]
        # An empty object named like the folder only marks that the folder exists.
        rows = [
            row
            for row in listed["results"]
            if row["key"] != self.prefix or row["size"] or mode == "versions"
        ]
        for row in rows:
            version = (
                row["version_id"] if mode == "versions" and not row["is_delete_marker"] else None
            )
            row["name"] = row["key"].removeprefix(self.prefix) or row["key"]
            row["icon"] = _ICONS.get(media_type(row["key"], BINARY).partition("/")[0], "file")
            row["url"] = self.url("object", key=row["key"], version=version, at=kept.get("at"))
        return self.show(
            "folder",
            mode=mode,
            at=kept.get("at") and Instant().to_internal_value(kept["at"]),
            folders=folders,
            rows=rows,
            next_cursor=listed["next_cursor"],
            crumbs=self.crumbs(self.prefix, **kept),
            search=SearchForm(initial=filters),
            undo=request.session.pop(UNDO_SESSION_KEY, {}).get(bucket),
        )

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        if not (name := folder_path(request.POST.get("name", "").strip())):
            raise InvalidArgument("Give the folder a name.")
        prefix = self.prefix + name
        try:
            self.api.send(
                "PUT", f"{self.resource}/objects/{prefix}", headers={"If-None-Match": "*"}
            )
        except PreconditionFailed:
            raise InvalidArgument(f"The folder {name} already exists.") from None
        return self.done(f"Created {name}", self.url(prefix=prefix))

    def _list(self, path: str, **query: Any) -> Json:
        cursor, deadline = self.cursor, clock.monotonic() + SCAN_S
        while True:
            listed: Json = self.api.get(
                f"{self.resource}/{path}",
                prefix=self.prefix,
                cursor=cursor,
                limit=PAGE_SIZE,
                **query,
            )
            cursor = listed["next_cursor"]
            if (
                listed["results"]
                or listed.get("prefixes")
                or not cursor
                or clock.monotonic() > deadline
            ):
                return listed
