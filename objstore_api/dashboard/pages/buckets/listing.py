"""A folder: its objects now or at an earlier time, its versions, or the results of a search."""

from __future__ import annotations

from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.form_fields import SizeField
from objstore_api.dashboard.pages.buckets import folders
from objstore_api.dashboard.pages.buckets.actions import addresses, permissions
from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.downloads import BINARY, media_type
from objstore_api.dashboard.pages.buckets.fields import (
    exact_text,
    folder_path,
)
from objstore_api.dashboard.pages.buckets.selection import UNDO_SESSION_KEY
from objstore_api.dashboard.pages.buckets.thumbnails import has_thumbnail
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_core.base import clock
from objstore_core.base.errors import (
    InvalidArgument,
    PreconditionFailed,
)

_ICONS = {"image": "image", "video": "film", "audio": "music", "text": "file-text"}
_DATE = forms.DateInput({"type": "date"})
PAGE_SIZE = 100
# How long to follow empty pages before asking the user whether to go on.
SCAN_S = 2


class SearchForm(forms.Form):
    name = exact_text("Name starts with")
    contains = exact_text("Path contains")
    tag = forms.CharField(required=False, help_text="NAME=VALUE, or NAME")
    metadata = forms.CharField(required=False, help_text="NAME=VALUE, or NAME")
    min_size = SizeField(label="At least", required=False)
    max_size = SizeField(label="At most", required=False)
    # A date stands for its midnight in the user's time zone.
    modified_after = forms.DateTimeField(label="Modified from", required=False, widget=_DATE)
    modified_before = forms.DateTimeField(label="Modified before", required=False, widget=_DATE)
    content_type = forms.CharField(required=False, help_text="image/png or image/*")


@page("buckets/<str:bucket>/", "bucket_objects")
class FolderView(BucketPage):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        if self.chosen_tenant and self.tenant.suspended:
            messages.warning(request, "The tenant is suspended, so its objects are closed.")
            return self.redirect(self.url("settings"))
        search = SearchForm(request.GET)
        mode, path, query = self._source(search)
        order = "name" if mode == "versions" else request.GET.get("sort") or "name"
        listed: Json | None
        if search.errors:
            listed = {"results": [], "next_cursor": None}
        elif order == "name":
            listed = self._list(path, **query)
        else:
            listing = folders.pages(
                self.api, f"{self.resource}/{path}", prefix=self.prefix, **query
            )
            listed = folders.sorted_page(listing, order, self.cursor, PAGE_SIZE)
        if listed is None:
            return self._refuse_sorting()
        at = query.get("at")
        kept: Json = {
            "versions": int(mode == "versions"),
            "at": at,
            "sort": request.GET.get("sort"),
        }
        rows = [self._folder_row(prefix, kept) for prefix in listed.get("prefixes", ())]
        # An empty object named like the folder only marks that the folder exists.
        rows += [
            self._object_row(row, mode, at)
            for row in listed["results"]
            if row["key"] != self.prefix or row["size"] or mode == "versions"
        ]
        may = {name: any(row["may"][name] for row in rows) for name in ("read", "delete")}
        may["write"] = self.may("s3:PutObject", self.prefix)
        may["versions"] = self.may("s3:ListBucketVersions")
        return self.show(
            "folder",
            mode=mode,
            at=at,
            rows=rows,
            may=may,
            columns=[_heading(column, order) for column in folders.COLUMNS],
            next_cursor=listed["next_cursor"],
            crumbs=self.crumbs(self.prefix, **kept),
            search=search,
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

    def _source(self, search: SearchForm) -> tuple[str, str, Json]:
        """The page's mode, and the REST listing and parameters that fill it."""
        given, is_valid = self.request.GET, search.is_valid()
        entered = search.cleaned_data | {"name_contains": given.get("q", "").strip()}
        filters = {name: value for name, value in entered.items() if value not in (None, "")}
        if filters or not is_valid:
            return "search", "search", filters
        if given.get("versions"):
            return "versions", "versions", {"delimiter": "/"}
        if not given.get("at"):
            return "current", "objects", {"delimiter": "/"}
        try:
            at = forms.DateTimeField().clean(given["at"])
        except forms.ValidationError as error:
            raise InvalidArgument(error.messages[0]) from None
        return "past", "objects", {"delimiter": "/", "at": at.isoformat()}

    def _refuse_sorting(self) -> HttpResponse:
        messages.warning(
            self.request,
            "This list is too long to sort, so it is shown by name. Sorting takes up to "
            f"{folders.MAX_SORTED_ENTRIES:,} entries that are found within {folders.MAX_SORT_S} "
            "seconds. Narrow the list with Filters, by size or date for example.",
        )
        query = self.request.GET.copy()
        for name in ("sort", "cursor", "trail"):
            query.pop(name, None)
        return self.redirect(f"{self.url()}?{query.urlencode()}")

    def _folder_row(self, prefix: str, kept: Json) -> Json:
        return addresses(self, prefix) | {
            "key": prefix,
            "is_folder": True,
            "field": "folder",
            "icon": "folder",
            "name": prefix.removeprefix(self.prefix),
            "url": self.url(prefix=prefix, **kept),
            "download": self.url("zip", prefix=prefix),
            "may": permissions(self, prefix),
        }

    def _object_row(self, row: Json, mode: str, at: str | None) -> Json:
        key, version = row["key"], row["version_id"] if mode == "versions" else None
        may = permissions(self, key, version)
        if row.get("is_delete_marker"):
            version = None
        elif may["read"] and not at and has_thumbnail(key, row["size"], row["storage_class"]):
            row["thumbnail"] = self.url("thumbnail", key=key, version=version, etag=row["etag"])
        return {
            **row,
            **addresses(self, key),
            "field": "key",
            "icon": _ICONS.get(media_type(key, BINARY).partition("/")[0], "file"),
            "name": key.removeprefix(self.prefix) or key,
            "url": self.url("object", key=key, version=version, at=at),
            "download": self.url("download", key=key),
            "may": may,
        }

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


def _heading(column: str, order: str) -> Json:
    """A first click puts the largest or newest objects on top, and a second one reverses that."""
    first, second = (column, f"-{column}") if column == "name" else (f"-{column}", column)
    return {
        "name": column,
        "label": folders.COLUMNS[column],
        "direction": {column: "ascending", f"-{column}": "descending"}.get(order),
        "next_order": second if order == first else first,
    }
