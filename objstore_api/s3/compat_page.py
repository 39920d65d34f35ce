"""The page of S3 compatibility, generated from the operations table:
`python manage.py s3_compatibility > docs/s3-compatibility.md`.
"""

import textwrap

import botocore.session

from objects.access.operations import OPERATIONS
from objstore_api.s3.handlers.absent import StandIn
from objstore_api.s3.operations import TABLE, is_implemented
from objstore_api.s3.request.unsupported_headers import UNSUPPORTED_HEADERS
from objstore_api.s3.wire import Operation

HEAD = """# S3 compatibility

Generated from `objstore_api/s3/operations.py` by `python manage.py s3_compatibility`; do not edit.

Every S3 operation is listed. *Served* means it behaves as S3 documents; other rows give the
response. A subresource on the wrong kind of resource returns `501 NotImplemented`, and the
wrong method returns `405 MethodNotAllowed` with `Allow`. An operation marked † also takes
`versionId`, and then needs the actions in parentheses instead, if there are any.
"""
CHOICES = """## Signatures

Signature Versions 4 and 2 are accepted, in the header and in presigned URLs, in path and
virtual-host style. `OBJSTORE_S3_SIGNATURE_V2=false` turns V2 off (`400 InvalidRequest`).

- V2 signs neither the body nor parameters such as `prefix`: the holder of a presigned V2 listing
  can list the whole bucket. A V2 URL has no maximum lifetime; a V4 URL lasts at most seven days.
- A V2 URL must sign the subresource that selects its operation. boto3 leaves out newer ones
  (`?ownershipControls`, `?encryption`): presign these with V4. S3 Control needs V4.
- `x-amz-content-sha256` need not be listed in `SignedHeaders`.
- The response to a request signed for another region carries `x-amz-bucket-region`.

These query parameters of a presigned URL act as headers:

| Version | Parameters |
|---|---|
| 2 and 4 | `x-amz-*`, `Content-MD5` |
| 2 | `Content-Type` |
| 4 | `Cache-Control`, `Content-Disposition`, `Content-Encoding`, `Content-Language` |
| 4 | `If-Match`, `If-None-Match` |

The exception is an `x-amz-checksum-*` of the empty body, which aws-sdk-js adds to every upload
URL. It is not compared with the upload.

## Checksums

| Algorithm | Checksum type of a multipart object |
|---|---|
| CRC64NVME (the default) | `FULL_OBJECT` |
| CRC32, CRC32C | `COMPOSITE` or `FULL_OBJECT` |
| SHA1, SHA256, SHA512, MD5, XXHASH64, XXHASH3, XXHASH128 | `COMPOSITE` |

## Paging

Every listing continues from its marker's position, even if that entry has been deleted.

- The exact position of a deleted version or an aborted upload is kept for at least seven days.
  After that, or after a database rebuild, the creation time in its id places it, and a deleted
  `null` version counts as the key's oldest.
- While versioning is suspended, a write moves the `null` version to the front. A page that ends on
  a noncurrent `null` version then has an opaque `NextVersionIdMarker`.

## XML request limits

A body may have 8 MiB, 100,000 elements and ten levels; DeleteObjects takes 1,000 keys and
CompleteMultipartUpload 10,000 parts. The message of `400 MalformedXML` names the cause and limit.

## Implementation-specific behaviour

- Recreating your own bucket returns 200 and changes nothing, or `409 BucketAlreadyOwnedByYou` if
  the request has a different ACL or ownership setting.
- Query parameters that S3 does not know are ignored. MinIO's parameters and headers are
  [served or refused](how-to/coming-from-minio.md#extensions-of-the-s3-api).
- Header values are trimmed, and an empty optional header counts as absent. Empty user metadata is
  stored. An empty `Content-MD5`, `x-amz-copy-source`, `x-amz-date` or `x-amz-content-sha256` is
  refused.
- Conflicting subresources and unsupported methods are rejected before authentication.
- The bucket names `health` and `ready` are reserved for health checks.
- A host `NAME.domain` with an invalid bucket name is `400 InvalidBucketName`.
- Some requests need [further actions](access-control.md#what-each-operation-needs).
- A signature may treat the Unicode spaces in a header as plain ones, and may cover an
  `Expect: 100-continue` that a proxy has dropped, or an `Accept-Encoding: identity` that it
  has replaced.
- A PUT with neither `Content-Length` nor `Transfer-Encoding` is `411`. Under `objstore server` or
  `s3.empty_put_without_length`, it stores an empty object.
- A request may be signed with an empty region, except in a POST form.
- `If-None-Match` with an entity tag on a write is honoured. A conditional delete of a key that does
  not exist is 204 and leaves no delete marker.
- An unsupported condition (`If-Unmodified-Since` on a write, `If-None-Match`
  on a delete) is `501 NotImplemented`, and nothing happens.
- A part number beyond the last part is `416 InvalidPartNumber`. GetObject counts the parts that
  were completed; GetObjectAttributes shows the numbers they were uploaded with.
- A checksum on CompleteMultipartUpload that the upload did not announce is verified if the parts
  have checksums of its algorithm (by default CRC64NVME). Otherwise it is ignored and not stored.
- Only objects on a [remote tier](tiers.md) or in an [archive level](intelligent-tiering.md)
  need RestoreObject. By default, transitions have no minimum size.
- Metadata and other stored header values come back byte for byte as they were sent.
- Malformed HTTP is `400 BadRequest`, and headers over 64 KiB or 200 fields are
  `400 RequestHeaderSectionTooLarge`; both close the connection. Header values of more than
  `limits.header_bytes` (16 KiB) in all get the latter error too. HTTP/1.1 without Host, or any
  request with two, is `400 InvalidRequest`.
- The path and query may contain raw UTF-8, signed either raw or percent-encoded; invalid UTF-8 is
  `400 InvalidURI`. Raw UTF-8 is not accepted in pipelined requests (`400 BadRequest`),
  absolute-form targets or host names.
- An unexpected request body is ignored. If it is at most 64 KiB and the method is not GET or HEAD,
  it must still match its signed hash (`400 XAmzContentSHA256Mismatch`).
- The end of a range may have any number of digits, and is clamped to the object's size.
- An empty continuation token is ignored. An out-of-range `X-Amz-Expires` is 403.
- In `x-amz-copy-source` a bare `+` is a space; in a path it is a plus sign.
- A copy shares the bytes of its source where both have the same storage policy and encryption: the
  ETag stays, also that of a multipart object.
- Objects are not [encrypted](encryption.md) unless the request, the bucket or the store says so. A
  wrong SSE-C key is `400 InvalidRequest`. `aws:kms` needs a key id, unless the bucket or
  `kms.implied_key` names one.
- [Access logs](access-logs.md) can go to another tenant's bucket, and ignore `TargetGrants`.
- Configurations read back as they were written, except that versioning always shows `MfaDelete`,
  and a notification's filter has its prefix first and no empty rule. A logging status
  that was written without a key format has none, while Ceph shows `SimplePrefix`.
- PutBucketRequestPayment accepts only `BucketOwner`.
- GetObjectAttributes shows a composite checksum without its number of parts, as S3 does. Ceph
  includes that number.
- A write with an [object lock](object-lock.md) needs no Content-MD5.
"""
UNSUPPORTED = """\
## Request headers

A documented header that would change the result, and that this store lacks, is
`501 NotImplemented`, and nothing happens.

| Header | Operations |
|---|---|
{rows}
| `x-amz-write-offset-bytes`, `x-amz-object-lock-event-hold*` | Writes of objects and parts |

Headers that S3 does not know are ignored. So are `x-amz-request-payer`,
`x-amz-bucket-object-lock-token` and `x-amz-object-annotation-directive`, which have nothing to act
on. A notification's target must be registered even with `x-amz-skip-destination-validation`.
"""
COLUMNS = ("Operation", "Request", "Policy action", "Answer")
LEVELS = (
    ("service", "Service", "/"),
    ("control", "Tags by ARN (S3 Control)", "/v20180820/tags/arn"),
    ("bucket", "Buckets", "/bucket"),
    ("object", "Objects", "/bucket/key"),
)


def page() -> str:
    """Return the whole page."""
    sections = [_section(level, title, path) for level, title, path in LEVELS]
    return "\n".join([HEAD, _summary(), *sections, _unsupported_headers(), CHOICES])


def _unsupported_headers() -> str:
    rows = [
        f"| `{name}`{f', unless `{accepted}`' if accepted else ''} | {', '.join(operations)} |"
        for name, operations, accepted in UNSUPPORTED_HEADERS
    ]
    return UNSUPPORTED.format(rows="\n".join(rows))


def _summary() -> str:
    model = botocore.session.get_session().get_service_model("s3")
    names = {name for name in model.operation_names if not model.operation_model(name).deprecated}
    served = {row.name for row in TABLE if is_implemented(row)}
    text = (
        f"{len(served & names)} of the {len(names)} operations in botocore's model of S3 are"
        " served, not counting deprecated names. The tables also have"
        f" {len(served - names)} served operations from outside that model, for browsers, S3"
        f" Control, MinIO's clients and replication: {', '.join(sorted(served - names))}."
    )
    return textwrap.fill(text, 100) + "\n"


def _section(level: str, title: str, path: str) -> str:
    rows = [row for row in TABLE if row.level == level]
    lines = [f"## {title}", "", f"| {' | '.join(COLUMNS)} |", f"|{'---|' * len(COLUMNS)}"]
    versioned = {row.name: row for row in rows if "versionId" in row.query}
    plain = [row for row in rows if "versionId" not in row.query]
    lines += [_line(row, path, versioned.get(row.name)) for row in plain]
    return "\n".join([*lines, ""])


def _line(row: Operation, path: str, versioned: Operation | None) -> str:
    query = f"?{'&'.join(row.query)}" if row.query else ""
    header = f" with `{row.header}`" if row.header else ""
    answer = row.handler.says if isinstance(row.handler, StandIn) else "served"
    request = f"`{row.method} {path}{query}`{header}{'†' if versioned else ''}"
    action = _actions(row)
    if versioned and _actions(versioned) != action:
        action += f" ({_actions(versioned)})"
    return f"| {row.name} | {request} | {action} | {answer} |"


def _actions(row: Operation) -> str:
    needs = OPERATIONS[row.name].needs if row.name in OPERATIONS else ()
    names = [("versionId" in row.query and one.versioned) or one.action for one in needs]
    always = [name for name, one in zip(names, needs, strict=True) if one.when is None]
    return ", ".join(f"`{name}`" for name in always) or "-"
