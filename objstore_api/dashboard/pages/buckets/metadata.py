"""Editing the headers and user metadata of an object."""

from __future__ import annotations

from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse
from django.template.loader import render_to_string
from django.utils.safestring import SafeString

from objstore_api.dashboard.pages.buckets.base import BucketPage, folder_of
from objstore_api.dashboard.pages.buckets.fields import TagsWidget
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import errors_into
from objstore_api.rest.configuration import Json
from objstore_core.base.errors import PreconditionFailed

# The label and an example of each header.
_HEADERS = {
    "content-type": ("Content-Type", "text/html; charset=utf-8"),
    "cache-control": ("Cache-Control", "max-age=3600"),
    "content-disposition": ("Content-Disposition", "attachment"),
    "content-encoding": ("Content-Encoding", "gzip"),
    "content-language": ("Content-Language", "en-GB"),
    "expires": ("Expires", "Tue, 01 Jan 2030 00:00:00 GMT"),
    "x-amz-website-redirect-location": ("Website redirect", "/new-page.html"),
}


class MetadataWidget(TagsWidget):
    def render(self, name: str, value: Any, attrs: Any = None, renderer: Any = None) -> SafeString:
        context = {"name": name, "pairs": [*(value or ()), ("", "")]}
        return render_to_string("dashboard/buckets/metadata_widget.html", context)


class MetadataForm(forms.Form):
    revision = forms.CharField(widget=forms.HiddenInput)
    metadata = forms.Field(
        label="User metadata",
        required=False,
        widget=MetadataWidget,
        help_text="Up to 2 KiB in all.",
    )

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        for name, (label, example) in _HEADERS.items():
            self.fields[name] = forms.CharField(
                label=label, required=False, help_text=f"Such as {example}"
            )
        self.order_fields(list(_HEADERS))

    def clean_metadata(self) -> dict[str, str]:
        pairs = self.cleaned_data["metadata"]
        named = {name.strip().lower().removeprefix("x-amz-meta-"): value for name, value in pairs}
        if "" in named or len(named) < len(pairs):
            raise forms.ValidationError("Each entry needs a name of its own; case is ignored.")
        return named


@page("buckets/<str:bucket>/object/metadata/", "bucket_metadata")
class MetadataView(BucketPage):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        saved = self.api.get(self._path)
        initial = {"revision": saved["revision"], "metadata": sorted(saved["metadata"].items())}
        return self._page(MetadataForm(initial=initial | saved["headers"]))

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        typed = request.POST.copy()
        form, newer = MetadataForm(typed), None
        if form.is_valid():
            with errors_into(form):
                try:
                    return self._save(form.cleaned_data)
                except PreconditionFailed:
                    newer = self.api.get(self._path)
                    typed["revision"] = newer["revision"]
        return self._page(form, newer)

    @property
    def _path(self) -> str:
        return f"{self.resource}/object-metadata/{self.key}"

    def _save(self, given: Json) -> HttpResponse:
        headers = {name: given[name] for name in _HEADERS if given[name]}
        body = {"revision": given["revision"], "headers": headers, "metadata": given["metadata"]}
        is_same = self.api.put(self._path, body)["revision"] == given["revision"]
        message = "The metadata is unchanged." if is_same else "Saved the metadata."
        return self.done(message, self.url("object", key=self.key))

    def _page(self, form: MetadataForm, newer: Json | None = None) -> HttpResponse:
        folder = folder_of(self.key)
        return self.show(
            "metadata",
            title=self.key.removeprefix(folder),
            crumbs=self.crumbs(folder),
            form=form,
            newer=newer and [*newer["headers"].items(), *newer["metadata"].items()],
        )
