"""The parts of an S3 request that Signature Version 2 covers, in the spellings clients use."""

from itertools import product

from objstore_api.s3.request import headers as request_headers
from objstore_api.s3.request import hoisted
from objstore_api.s3.wire import Call
from objstore_core.base.signing import sigv2, sigv4

# Adding one of these to a presigned URL grants nothing: `list-type` selects the format of the same
# listing, and `attributes` needs a signed header.
_MAY_BE_UNSIGNED = frozenset({"list-type", "attributes"})


def strings_to_sign(call: Call, claim: sigv2.Claim, host_bucket: str | None) -> list[bytes]:
    """Return each text that a client may have signed for this request, the usual one first."""
    headers = request_headers.as_sent(call.raw_headers)
    if claim.expires is not None:
        headers = hoisted.from_query(call.query) | headers
        dates = [claim.expires]
    elif "x-amz-date" in headers:
        # The specification leaves the Date line empty here; botocore fills it in.
        dates = ["", headers.get("date", "")]
    else:
        dates = [headers["date"]]
    return [
        sigv2.string_to_sign(call.method, headers, date, path + query)
        for date, path, query in product(dates, _paths(call, host_bucket), _queries(call, claim))
    ]


def _paths(call: Call, host_bucket: str | None) -> list[bytes]:
    path = call.raw_path if host_bucket is None else b"/" + host_bucket.encode() + call.raw_path
    if call.bucket is not None and call.key is None:
        return [path, path[:-1] if path.endswith(b"/") else path + b"/"]
    return [path, sigv4.escaped_path(path)]


def _queries(call: Call, claim: sigv2.Claim) -> list[bytes]:
    newer = frozenset(call.operation.query) - sigv2.SUBRESOURCES
    queries = []
    # SDKs do not sign subresources that are newer than V2. A presigned URL has to, or its holder
    # could turn it into another operation.
    if claim.expires is None or newer <= _MAY_BE_UNSIGNED:
        queries += sigv2.canonical_queries(call.raw_query, sigv2.SUBRESOURCES)
    if newer:
        queries += sigv2.canonical_queries(call.raw_query, sigv2.SUBRESOURCES | newer)
    return queries
