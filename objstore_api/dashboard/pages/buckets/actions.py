"""What the user may do with an object or folder, and the addresses that can be copied."""

from __future__ import annotations

from urllib.parse import quote

from objects.services.presign import endpoint_for
from objstore_api.dashboard.pages.buckets.base import BucketPage, folder_of
from objstore_api.rest.configuration import Json


def permissions(view: BucketPage, key: str, version: str | None = None) -> dict[str, bool]:
    """Which actions to offer. Only the current version can be changed."""
    suffix = "Version" if version else ""
    read, delete = (view.may(f"s3:{one}{suffix}", key) for one in ("GetObject", "DeleteObject"))
    copy, write = read and not version, view.may("s3:PutObject", key)
    return {
        "read": read,
        "write": write,
        "delete": delete,
        "copy": copy,
        "edit": copy and write,
        "rename": copy and delete and view.may("s3:PutObject", folder_of(key)),
    }


def addresses(view: BucketPage, key: str, version: str | None = None) -> Json:
    """The unsigned URL on the S3 port, and the `s3://` URI that command-line clients take."""
    # Clients would resolve `.` and `..` between plain slashes.
    path = quote(key, safe="/" if {".", ".."}.isdisjoint(key.split("/")) else "")
    query = f"?versionId={quote(version)}" if version else ""
    return {
        "s3_url": f"{endpoint_for(view.request.get_host())}/{view.bucket}/{path}{query}",
        "s3_uri": f"s3://{view.bucket}/{key}",
    }
