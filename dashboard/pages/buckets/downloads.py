"""Downloads of an object, and of a folder as a zip."""

from __future__ import annotations

import mimetypes
import re
from collections.abc import Iterator
from datetime import datetime
from zipfile import ZipFile, ZipInfo

from django.http import HttpRequest, StreamingHttpResponse
from django.http.response import HttpResponseBase
from django.utils.http import content_disposition_header

from core.errors import (
    AccessDenied,
    InvalidArgument,
    InvalidObjectState,
    InvalidRequest,
    KMSDisabledException,
    NoSuchKey,
)
from core.io import bridge
from dashboard.pages.buckets.base import BucketPage, folder_of
from dashboard.router import page
from rest.configuration import Json
from rest.transfers import Download

MAX_ZIP_OBJECTS = 50_000
BINARY = "application/octet-stream"
MEDIA = re.compile(r"image/(png|jpeg|gif|webp|avif|bmp|svg\+xml)|(audio|video)/[a-z0-9-]+")
_SKIPPED = (AccessDenied, InvalidObjectState, InvalidRequest, KMSDisabledException, NoSuchKey)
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
class ZipView(BucketPage):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponseBase:
        rows: list[Json] = []
        cursor = ""
        while cursor is not None:
            listed = self.api.get(
                f"{self.resource}/objects", prefix=self.prefix, cursor=cursor, limit=1000
            )
            rows += listed["results"]
            cursor = listed["next_cursor"]
            if len(rows) > MAX_ZIP_OBJECTS:
                raise InvalidArgument(
                    f"A zip holds at most {MAX_ZIP_OBJECTS:,} objects. "
                    "Choose a subfolder, or use a client from the Connect tab."
                )
        headers = {"Content-Disposition": _attachment(self.prefix or bucket, ".zip")}
        return StreamingHttpResponse(
            self._archive(rows), content_type="application/zip", headers=headers
        )

    def _archive(self, rows: list[Json]) -> Iterator[bytes]:
        output, skipped, parent = _Output(), [], folder_of(self.prefix)
        paths = [safe_path(row["key"].removeprefix(parent)) for row in rows]
        # A file cannot have the name of a directory.
        taken = {path[: slash.start()] for path in paths for slash in re.finditer("/", path)}
        with ZipFile(output, "w") as archive:
            for row, path in zip(rows, paths, strict=True):
                if row["key"].endswith("/") and not row["size"]:
                    archive.mkdir(path, 0o755)
                    continue
                try:
                    response = self.api.send("GET", f"{self.resource}/objects/{row['key']}")
                except _SKIPPED as error:
                    skipped.append(f"{row['key']!r}: {error.message}\n")
                    continue
                modified = datetime.fromisoformat(max(row["last_modified"], "1980-01-01"))
                entry = ZipInfo(_unused(path, taken), modified.timetuple()[:6])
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
