"""Downloads of an object, and of a folder or selection as a zip."""

from __future__ import annotations

import mimetypes
import re
from collections.abc import Iterator
from datetime import tzinfo
from email.utils import parsedate_to_datetime
from itertools import islice
from zipfile import ZipFile, ZipInfo

from django.http import HttpRequest, HttpResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase
from django.utils import timezone
from django.utils.http import content_disposition_header

from objstore_api.dashboard.pages.buckets.base import BucketPage, folder_of
from objstore_api.dashboard.pages.buckets.folders import objects_below
from objstore_api.dashboard.pages.buckets.selection import SelectionPage
from objstore_api.dashboard.router import page
from objstore_api.rest.configuration import Json
from objstore_api.rest.transfers import Download
from objstore_core.base.errors import (
    AccessDenied,
    InvalidArgument,
    InvalidObjectState,
    InvalidRequest,
    KMSDisabledException,
    NoSuchKey,
    SegmentUnavailable,
)
from objstore_core.base.io import bridge
from objstore_core.base.names import check_key

MAX_ZIP_OBJECTS = 50_000
BINARY = "application/octet-stream"
MEDIA = re.compile(r"image/(png|jpeg|gif|webp|avif|bmp|svg\+xml)|(audio|video)/[a-z0-9-]+")
_SKIPPED = (
    AccessDenied,
    InvalidObjectState,
    InvalidRequest,
    KMSDisabledException,
    NoSuchKey,
    SegmentUnavailable,
)
_ZIP_EPOCH = (1980, 1, 1, 0, 0, 0)
_UNSAFE = re.compile(r"[\x00-\x1f\x7f\\:]|^[. ]*\Z")


def media_type(key: str, stored: str) -> str:
    """The stored type, or a guess from the name if the uploader gave none."""
    kind = stored.partition(";")[0].strip().lower()
    if kind.endswith("/octet-stream"):
        return mimetypes.types_map.get("." + key.rpartition(".")[2].lower(), BINARY)
    return kind


def safe_path(key: str) -> str:
    """A relative path that stays in its directory on any system."""
    return "/".join(_UNSAFE.sub("_", name) for name in key.removesuffix("/").split("/"))


def read_body(response: HttpResponse | Download) -> bytes:
    """The whole body of an in-process GET, whose size the caller has bounded with a range."""
    try:
        return response.getvalue()
    finally:
        if isinstance(response, Download):
            bridge.run(response.reading.close())


def _attachment(key: str, suffix: str = "") -> str:
    return str(content_disposition_header(True, safe_path(key).rpartition("/")[2] + suffix))


@page("buckets/<str:bucket>/download/", "bucket_download")
class DownloadView(BucketPage):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponseBase:
        """Always an attachment: previews embed it as an image or media, where no script runs."""
        response: HttpResponseBase = self.api.send(
            str(request.method),
            f"{self.resource}/objects/{self.key}",
            query={"versionId": self.version},
            headers={name: request.headers.get(name) for name in ("Range", "If-Range")},
        )
        kind = media_type(self.key, response["Content-Type"])
        response["Content-Type"] = kind if MEDIA.fullmatch(kind) else BINARY
        response["Content-Disposition"] = _attachment(self.key)
        return response


class _Output:
    """An unseekable file, which makes `zipfile` write its streaming format."""

    def __init__(self) -> None:
        self._pieces: list[bytes] = []

    def write(self, data: bytes) -> int:
        self._pieces.append(data)
        return len(data)

    def take(self) -> bytes:
        pieces, self._pieces = self._pieces, []
        return b"".join(pieces)

    def flush(self) -> None:
        """The response pulls the bytes with `take`."""

    close = flush


@page("buckets/<str:bucket>/zip/", "bucket_zip")
class ZipView(SelectionPage):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponseBase:
        """The whole folder."""
        return self._zip([], [self.prefix], folder_of(self.prefix))

    def post(self, request: HttpRequest, bucket: str) -> HttpResponseBase:
        """The selection. A single object is downloaded as it is."""
        keys, folders = self.selected("key"), self.selected("folder")
        if not keys and not folders:
            raise InvalidArgument("Select at least one object.")
        if len(keys) == 1 and not folders:
            return self.redirect(self.url("download", key=keys[0]))
        return self._zip(keys, folders, self.prefix)

    def _zip(self, keys: list[str], folders: list[str], parent: str) -> HttpResponseBase:
        listed = (row for one in folders for row in objects_below(self.api, self.bucket, one))
        rows = [*islice(listed, MAX_ZIP_OBJECTS + 1), *({"key": check_key(key)} for key in keys)]
        if len(rows) > MAX_ZIP_OBJECTS:
            raise InvalidArgument(
                f"A zip holds at most {MAX_ZIP_OBJECTS:,} objects. "
                "Choose a subfolder, or use a client from the Connect tab."
            )
        headers = {"Content-Disposition": _attachment(self.prefix or self.bucket, ".zip")}
        archive = self._archive(rows, parent, timezone.get_current_timezone())
        return StreamingHttpResponse(archive, content_type="application/zip", headers=headers)

    def _archive(self, rows: list[Json], parent: str, zone: tzinfo) -> Iterator[bytes]:
        output, skipped = _Output(), []
        paths = [safe_path(row["key"].removeprefix(parent)) for row in rows]
        # A file cannot have the name of a directory.
        taken = {path[: slash.start()] for path in paths for slash in re.finditer("/", path)}
        with ZipFile(output, "w") as archive:
            for row, path in zip(rows, paths, strict=True):
                if row["key"].endswith("/") and row.get("size") == 0:
                    archive.mkdir(path, 0o755)
                    continue
                try:
                    response = self.api.send("GET", f"{self.resource}/objects/{row['key']}")
                except _SKIPPED as error:
                    skipped.append(f"{row['key']!r}: {error.message}\n")
                    continue
                modified = parsedate_to_datetime(response["Last-Modified"]).astimezone(zone)
                entry = ZipInfo(_unused(path, taken), max(modified.timetuple()[:6], _ZIP_EPOCH))
                entry.file_size = int(response["Content-Length"])
                try:
                    with archive.open(entry, "w") as file:
                        for piece in response:
                            file.write(piece)
                            yield output.take()
                finally:
                    if isinstance(response, Download):
                        bridge.run(response.reading.close())
            if skipped:
                archive.writestr(_unused("NOT-INCLUDED.txt", taken), "".join(skipped))
        yield output.take()


def _unused(path: str, taken: set[str]) -> str:
    while path in taken:
        path += f"~{len(taken)}"
    taken.add(path)
    return path
