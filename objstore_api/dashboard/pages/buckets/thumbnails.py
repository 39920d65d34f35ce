"""Thumbnails of the images in a listing. Browsers cache them; the store keeps none."""

from __future__ import annotations

import subprocess

from django.http import HttpRequest, HttpResponse

from objstore_api.dashboard.pages.buckets.base import BucketPage
from objstore_api.dashboard.pages.buckets.downloads import read_body
from objstore_api.dashboard.pages.buckets.previews import preview_slot
from objstore_api.dashboard.router import page
from objstore_core.base.errors import SlowDown, StoreError
from objstore_core.base.isolation import python_command

MAX_IMAGE_BYTES = 8 << 20
# Of a larger JPEG file, only the start is read, where cameras put a thumbnail.
EXIF_BYTES = 128 << 10
TIMEOUT_S = 20
_JPEG = (".jpg", ".jpeg")
_IMAGES = (*_JPEG, ".png", ".gif", ".webp", ".bmp")


def has_thumbnail(key: str, size: int, storage_class: str) -> bool:
    """Only in STANDARD: browsing must not fetch from a remote tier or keep an object hot."""
    suffixes = _IMAGES if size <= MAX_IMAGE_BYTES else _JPEG
    return size > 0 and storage_class == "STANDARD" and key.lower().endswith(suffixes)


@page("buckets/<str:bucket>/object/thumbnail/", "bucket_thumbnail")
class ThumbnailView(BucketPage):
    def get(self, request: HttpRequest, bucket: str) -> HttpResponse:
        """204 if there is none, and the row keeps its icon. `etag` makes the URL cacheable."""
        try:
            with preview_slot():
                image = self._thumbnail()
        except SlowDown:
            return HttpResponse(status=204, headers={"Retry-After": "1"})
        except StoreError, subprocess.TimeoutExpired:
            return HttpResponse(status=204)
        response = HttpResponse(image, "image/webp", status=200 if image else 204)
        if request.GET.get("etag"):
            setattr(response, "private_cache_s", 3600)  # noqa: B010
        return response

    def _thumbnail(self) -> bytes:
        path, query = f"{self.resource}/objects/{self.key}", {"versionId": self.version}
        head = self.api.send("HEAD", path, query=query)
        size = int(head["Content-Length"])
        if not has_thumbnail(self.key, size, head["x-amz-storage-class"]):
            return b""
        is_large = size > MAX_IMAGE_BYTES
        headers = {
            "Range": f"bytes=0-{(EXIF_BYTES if is_large else size) - 1}",
            "If-Match": self.request.GET.get("etag") or head["ETag"],
        }
        finished = subprocess.run(
            [
                *python_command("objstore_api.dashboard.thumbnailer"),
                *(["--embedded"] if is_large else []),
            ],
            input=read_body(self.api.send("GET", path, query=query, headers=headers)),
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            timeout=TIMEOUT_S,
            check=False,
        )
        return finished.stdout if finished.returncode == 0 else b""
