"""All that a server shows of its versions over S3, as JSON values."""

import hashlib

from botocore.exceptions import ClientError

NOT_OF_THE_OBJECT = (
    "accept-ranges", "content-length", "content-security-policy", "date", "etag", "last-modified",
    "server", "strict-transport-security", "vary", "x-amz-id-2", "x-amz-request-id",
    "x-amz-tagging-count", "x-amz-version-id", "x-content-type-options", "x-ratelimit-",
    "x-minio-compressed", "x-xss-protection", "x-objstore-", "surrogate-control",
    "cdn-cache-control", "x-accel-expires",
)  # fmt: skip


def served(s3):
    """For each bucket/key its versions, newest first."""
    found = {}
    for bucket in (one["Name"] for one in s3.list_buckets()["Buckets"]):
        listing = s3.get_paginator("list_object_versions").paginate(Bucket=bucket)
        entries = list(listing.search("[Versions, DeleteMarkers][]"))
        entries = sorted(filter(None, entries), key=_age, reverse=True)
        for entry in entries:
            found.setdefault(f"{bucket}/{entry['Key']}", []).append(_version(s3, bucket, entry))
    return found


def _age(entry):
    return entry["IsLatest"], entry["LastModified"]


def _version(s3, bucket, entry):
    shown = {"id": entry["VersionId"], "ms": round(entry["LastModified"].timestamp() * 1000)}
    if "ETag" not in entry:
        return shown
    shown["size"] = entry["Size"]
    where = {"Bucket": bucket, "Key": entry["Key"], "VersionId": entry["VersionId"]}
    try:
        answer = s3.get_object(**where, ChecksumMode="ENABLED")
    except ClientError as error:
        if "Server Side Encryption" not in str(error) and "only its client" not in str(error):
            raise
        return shown | {"unreadable": "sse-c"}
    headers = answer["ResponseMetadata"]["HTTPHeaders"]
    tags = s3.get_object_tagging(**where)["TagSet"] if answer.get("TagCount") else []
    shown |= {
        "sha256": hashlib.sha256(answer["Body"].read()).hexdigest(),
        "etag": answer["ETag"].strip('"'),
        "headers": {k: v for k, v in headers.items() if not k.startswith(NOT_OF_THE_OBJECT)},
        "tags": {tag["Key"]: tag["Value"] for tag in tags},
    }
    if shown["size"] and (count := shown["etag"].partition("-")[2]):
        shown["parts"] = [_part(s3, where, number + 1) for number in range(int(count))]
    return shown


def _part(s3, where, number):
    """The size and checksum. MinIO finds no part of an upload whose numbers have gaps."""
    if "gaps" in where["Key"]:
        return None
    answer = s3.head_object(**where, PartNumber=number, ChecksumMode="ENABLED")
    sums = [value for name, value in answer.items() if name.startswith(("ChecksumC", "ChecksumS"))]
    return [answer["ContentLength"], *sums]
