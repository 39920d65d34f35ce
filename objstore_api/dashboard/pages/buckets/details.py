"""One object: its preview, properties, tags, versions and share links."""

from __future__ import annotations

from datetime import datetime
from email.utils import parsedate_to_datetime
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse
from django.utils import timezone

from objects.values.conditions import parse_http_date
from objects.values.lock_state import Lock
from objstore_api.dashboard.middleware import FRAMING_POLICY
from objstore_api.dashboard.pages.buckets.actions import addresses, permissions
from objstore_api.dashboard.pages.buckets.base import BucketPage, folder_of
from objstore_api.dashboard.pages.buckets.downloads import MEDIA, media_type, read_body
from objstore_api.dashboard.pages.buckets.fields import (
    TagsField,
)
from objstore_api.dashboard.pages.buckets.object_lock import RetentionForm
from objstore_api.dashboard.pages.buckets.previews import MAX_JSON_BYTES, PDF, format_json
from objstore_api.dashboard.pages.buckets.tables import query_form
from objstore_api.dashboard.router import page
from objstore_api.dashboard.views import describe_error, errors_into
from objstore_api.rest.configuration import Json
from objstore_api.rest.fields import HeaderValue
from objstore_core.base.errors import (
    InvalidObjectState,
    InvalidRequest,
    NoSuchKey,
    StoreError,
)
from objstore_features.cdn.models import Attachment

TEXT_BYTES = 64 << 10
IMAGE_BYTES = 32 << 20
_METADATA = "x-amz-meta-"
_PROPERTIES = {
    "content-type": "Type",
    "x-amz-storage-class": "Storage class",
    "x-amz-archive-status": "Archive tier",
    "etag": "ETag",
    "x-amz-version-id": "Version",
    "content-encoding": "Encoding",
    "content-language": "Language",
    "content-disposition": "Disposition",
    "cache-control": "Cache control",
    "expires": "Expires",
    "x-amz-website-redirect-location": "Website redirect",
    "x-amz-replication-status": "Replication",
    "x-amz-server-side-encryption": "Encryption",
    "x-amz-server-side-encryption-aws-kms-key-id": "KMS key",
}


class TagsForm(forms.Form):
    tags = TagsField(required=False)


@page("buckets/<str:bucket>/object/", "bucket_object")
class ObjectView(BucketPage):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        if at := request.GET.get("at"):
            version = self._read("HEAD", at=at)["x-amz-version-id"]
            return self.redirect(self.url("object", key=self.key, version=version))
        return self._page()

    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        """Save the tags."""
        form = TagsForm(request.POST)
        if form.is_valid():
            with errors_into(form):
                self.api.put(
                    f"{self.resource}/object-tags/{self.key}",
                    form.cleaned_data,
                    versionId=self.version,
                )
                return self.done("Saved the tags.")
        return self._page(form)

    def _page(self, form: TagsForm | None = None) -> HttpResponse:
        versions = self.if_allowed("versions", key=self.key, cursor=self.cursor, limit=20)
        folder = folder_of(self.key)
        context = {
            "title": self.key.removeprefix(folder),
            "folder": folder,
            "crumbs": self.crumbs(folder),
            "versions": versions,
            "may": self._permissions(),
            **addresses(self, self.key, self.version),
        }
        try:
            context |= self._properties()
        except NoSuchKey:
            if not (versions and versions["results"]):
                raise
            return self.show("object", deleted=True, **context)
        except InvalidRequest:  # a plain HEAD is invalid only for SSE-C
            context["preview"] = {"kind": "customer_key"}
        tags = self.if_allowed(f"object-tags/{self.key}", versionId=self.version)
        form = form or (tags and TagsForm(initial=tags))
        attachments = Attachment.objects.filter(bucket=self.bucket)
        context["has_cdn"] = self.version is None and attachments.exists()
        context["tags"] = tags and sorted(tags["tags"].items())
        response = self.show("object", form=form, lock=self._lock(), **context)
        response["Content-Security-Policy"] = FRAMING_POLICY
        return response

    def _permissions(self) -> dict[str, bool]:
        actions = {
            "tag": "s3:PutObjectVersionTagging" if self.version else "s3:PutObjectTagging",
            "retain": "s3:PutObjectRetention",
            "hold": "s3:PutObjectLegalHold",
            "unarchive": "s3:RestoreObject",
        }
        allowed = {name: self.may(action, self.key) for name, action in actions.items()}
        return permissions(self, self.key, self.version) | allowed

    def _lock(self) -> Json | None:
        """None without object lock, or without the right to read it."""
        try:
            retention, hold = (
                self.if_allowed(f"object-{part}/{self.key}", versionId=self.version)
                for part in ("retention", "legal-hold")
            )
        except InvalidRequest:
            return None
        if retention is None or hold is None:
            return None
        until = retention["retain_until"] and datetime.fromisoformat(retention["retain_until"])
        initial = {
            "mode": retention["mode"],
            "until": until and timezone.localdate(until).isoformat(),
        }
        return {
            "state": Lock(retention["mode"], until, hold["legal_hold"]),
            "form": RetentionForm(self, initial=initial),
        }

    def _properties(self) -> Json:
        decode = HeaderValue().to_representation
        headers = {name.lower(): decode(value) for name, value in self._read("HEAD").items()}
        headers["etag"] = headers["etag"].strip('"')
        if headers["x-amz-version-id"] == "null":
            del headers["x-amz-version-id"]
        # A download has a Cache-Control header even if none is stored.
        if headers["cache-control"] == "private, no-cache":
            del headers["cache-control"]
        size, restore = int(headers["content-length"]), headers.get("x-amz-restore", "")
        return {
            "size": size,
            "modified": parsedate_to_datetime(headers["last-modified"]),
            "properties": [
                (label, headers[name]) for name, label in _PROPERTIES.items() if name in headers
            ],
            "metadata": [
                (name.removeprefix(_METADATA), value)
                for name, value in headers.items()
                if name.startswith(_METADATA)
            ],
            "archive_tier": headers.get("x-amz-archive-status"),
            "restoring": '"true"' in restore,
            "restored_until": parse_http_date(restore.partition("expiry-date=")[2].strip('"')),
            "preview": self._preview(media_type(self.key, headers["content-type"]), size),
        }

    def _preview(self, kind: str, size: int) -> Json:
        is_json = kind.endswith(("/json", "+json")) or self.key.lower().endswith(".json")
        is_json = is_json and size <= MAX_JSON_BYTES
        span = f"bytes=0-{(MAX_JSON_BYTES if is_json else TEXT_BYTES) - 1}"
        try:
            start = read_body(self._read("GET", span if size else None))
        except InvalidObjectState:
            return {"kind": "archived"}
        except StoreError as error:
            # The shards and versions matter most when the data cannot be read.
            return {"kind": "error", "text": describe_error(error)[1]}
        if MEDIA.fullmatch(kind):
            element = kind.partition("/")[0]
            return {} if element == "image" and size > IMAGE_BYTES else {"kind": element}
        if start.startswith(b"%PDF-") or (kind == PDF and b"%PDF-" in start[:1024]):
            return {"kind": "pdf"}
        if is_json and (formatted := format_json(_as_text(start))):
            return {"kind": "text", "text": formatted}
        text = _as_text(start[:TEXT_BYTES])
        preview = {"text": text, "cut_at": TEXT_BYTES if size > TEXT_BYTES else None}
        if form := query_form(self.key, kind, start):
            return {"kind": "table", "form": form, **preview}
        return {"kind": "text", **preview} if text else {}

    def _read(self, method: str, span: str | None = None, at: str | None = None) -> Any:
        path, query = f"{self.resource}/objects/{self.key}", {"versionId": self.version, "at": at}
        return self.api.send(method, path, query=query, headers={"Range": span})


def _as_text(data: bytes) -> str:
    """Empty for binary data."""
    text = data.decode(
        "utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", "replace"
    )
    return "" if "\0" in text or text.count("\N{REPLACEMENT CHARACTER}") > len(text) / 10 else text


class ObjectAction(BucketPage):
    @property
    def target(self) -> Json:
        return {"key": self.key} | ({"version_id": self.version} if self.version else {})


@page("buckets/<str:bucket>/object/restore/", "bucket_restore_version")
class RestoreVersionView(ObjectAction):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        self.api.post(f"{self.resource}/versions/restore", self.target)
        return self.done("Restored as the current version.", self.url("object", key=self.key))


@page("buckets/<str:bucket>/object/unarchive/", "bucket_unarchive")
class UnarchiveView(ObjectAction):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        days = request.POST.get("days") or None
        self.api.post(f"{self.resource}/archive/restore", self.target | {"days": days})
        return self.done(
            "Requested the restore.", self.url("object", key=self.key, version=self.version)
        )


@page("buckets/<str:bucket>/object/share/", "bucket_share")
class ShareView(ObjectAction):
    def post(self, request: HttpRequest, bucket: str) -> HttpResponse:
        wanted = self.target | {"bucket": bucket, "expires": request.POST.get("expires")}
        if request.POST.get("cdn"):
            wanted["cdn"] = True
        return self.render(
            "dashboard/buckets/share.html", {"link": self.api.post("presign", wanted)}
        )
