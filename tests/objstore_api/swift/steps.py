"""Requests that several Swift tests make."""

import hmac
import json
import time

from objects.models import Version

CONTENT = b"0123456789abcdefghij"


def listing(api, path=""):
    separator = "&" if "?" in path else "?"
    return json.loads(api.swift("GET", f"{path}{separator}format=json", expect=200).body)


def names(api, path=""):
    return [item.get("name") or item["subdir"] for item in listing(api, path)]


def put_segments(api, container):
    """`CONTENT` in two segments. Returns their bucket."""
    made = api.swift("PUT", f"/{container}")
    for number, part in enumerate((CONTENT[:12], CONTENT[12:])):
        api.swift("PUT", f"/{container}/big/{number}", part, expect=201)
    return made["x-objstore-bucket"]


def put_manifest(api, kind, path, segments, *, expect=201, owner=None, **headers):
    if kind == "dynamic":
        headers["x-object-manifest"] = f"{segments}/big/"
        return api.swift("PUT", path, headers=headers, owner=owner, expect=expect)
    body = json.dumps([{"path": f"/{segments}/big/{number}"} for number in (0, 1)]).encode()
    target = f"{path}?multipart-manifest=put"
    return api.swift("PUT", target, body, headers, owner=owner, expect=expect)


def temp_url(api, method, path, key, lifetime_s=1000):
    path, expires = api.swift_account + path, int(time.time()) + lifetime_s
    signature = hmac.digest(key.encode(), f"{method}\n{expires}\n{path}".encode(), "sha256").hex()
    return f"{path}?temp_url_sig={signature}&temp_url_expires={expires}"


def deny(api, bucket, action, key="*"):
    statement = {"Effect": "Deny", "Principal": "*", "Action": action}
    statement["Resource"] = f"arn:aws:s3:::{bucket}/{key}"
    api.put(f"buckets/{bucket}/policy", {"Statement": [statement]}, expect=200)


def versions(bucket):
    return Version.objects.filter(bucket__name=bucket).order_by("key", "rank")


def make_due(bucket):
    """Move every X-Delete-At of the bucket into the past."""
    for version in versions(bucket).filter(headers__has_key="x-delete-at"):
        headers = version.headers | {"x-delete-at": "1700000000"}
        Version.objects.filter(pk=version.pk).update(headers=headers)
