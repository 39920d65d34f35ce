"""The calls of `mc admin info`, `mc quota` and `mc stat BUCKET`. Each shows only one tenant."""

from __future__ import annotations

from time import monotonic
from typing import Any

from objects.services import minio_admin
from objstore_api.s3.minio.admin.wire import Fields, Request, Route
from objstore_core.base import clock
from objstore_core.base.errors import OperationNotImplemented
from objstore_core.base.version import VERSION

_STARTED = monotonic()


def server_info(request: Request) -> dict[str, Any]:
    """One server stands for the store. Its hosts and drives are for operators to know."""
    if request.query.flag("metrics"):
        raise OperationNotImplemented("Drive metrics are not served here. Scrape /metrics.")
    totals = minio_admin.usage(request.actor, "ServerInfo").values()
    server = {
        "state": "online",
        "endpoint": request.host,
        "uptime": int(monotonic() - _STARTED),
        "version": f"objstore-{VERSION}",
        "network": {request.host: "online"},
    }
    return {
        "mode": "online",
        "buckets": {"count": len(totals)},
        "objects": {"count": sum(one.objects for one in totals)},
        "versions": {"count": sum(one.versions for one in totals)},
        "usage": {"size": sum(one.bytes for one in totals)},
        "backend": {"backendType": "FS"},
        "servers": [server],
    }


def data_usage(request: Request) -> dict[str, Any]:
    by_name = minio_admin.usage(request.actor, "DataUsageInfo")
    return {
        "lastUpdate": clock.now(),
        "bucketsCount": len(by_name),
        "objectsCount": sum(one.objects for one in by_name.values()),
        "versionsCount": sum(one.versions for one in by_name.values()),
        "objectsTotalSize": sum(one.bytes for one in by_name.values()),
        "bucketsSizes": {name: one.bytes for name, one in by_name.items()},
        "bucketsUsageInfo": {
            name: {"size": one.bytes, "objectsCount": one.objects, "versionsCount": one.versions}
            for name, one in by_name.items()
        },
    }


def get_quota(request: Request) -> dict[str, Any]:
    size_bytes = minio_admin.quota(request.actor, request.query.required("bucket"))
    shown = {"quota": size_bytes or 0, "size": size_bytes or 0, "rate": 0, "requests": 0}
    return shown if size_bytes is None else shown | {"quotatype": "hard"}


def set_quota(request: Request) -> None:
    """A size of 0 removes the quota."""
    fields = Fields(request.body, "quota", "size", "quotatype")
    if fields.text("quotatype") not in ("", "hard"):
        raise OperationNotImplemented("Only hard quotas are supported.")
    size_bytes = fields.get("size", int) or fields.get("quota", int) or None
    minio_admin.set_quota(request.actor, request.query.required("bucket"), size_bytes)


ROUTES = {
    "GET info": Route(server_info, ("metrics",)),
    # mc always asks for the drives' capacity, and does without it.
    "GET datausageinfo": Route(data_usage, ("capacity",)),
    "GET get-bucket-quota": Route(get_quota, ("bucket",), is_for_bucket=True),
    "PUT set-bucket-quota": Route(set_quota, ("bucket",), is_for_bucket=True),
}
