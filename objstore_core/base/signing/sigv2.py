"""AWS Signature Version 2: parsing credentials, building the string to sign, verifying it."""

import base64
import hmac
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from urllib.parse import unquote_to_bytes

from objstore_core.base.errors import AccessDenied, InvalidArgument, SignatureDoesNotMatch
from objstore_core.base.signing import header_text

SCHEME = "AWS "
QUERY_FIELDS = ("AWSAccessKeyId", "Signature", "Expires")
# The query parameters that SDKs sign. V2 leaves the rest of the query unsigned.
SUBRESOURCES = frozenset(
    (
        "accelerate", "acl", "analytics", "cors", "delete", "inventory", "lifecycle", "location",
        "logging", "metrics", "notification", "object-lock", "partNumber", "policy", "replication",
        "requestPayment", "response-cache-control", "response-content-disposition",
        "response-content-encoding", "response-content-language", "response-content-type",
        "response-expires", "restore", "select", "select-type", "tagging", "torrent", "uploadId",
        "uploads", "versionId", "versioning", "versions", "website",
    )
)  # fmt: skip
_MAX_EXPIRES_DIGITS = 19


@dataclass(frozen=True, slots=True)
class Claim:
    """A request's credentials. `expires` (decimal Unix time) is set only in a presigned URL."""

    access_key: str
    signature: str
    expires: str | None = None


def parse_authorization(value: str) -> Claim:
    """Parse `AWS key:signature`; raise `InvalidArgument` for any other shape."""
    access_key, _, signature = value.removeprefix(SCHEME).strip().rpartition(":")
    if not access_key or not signature:
        raise InvalidArgument(
            "AWS authorization header is invalid.  Expected AwsAccessKeyId:signature",
            argument_name="Authorization",
            argument_value=value,
        )
    return Claim(header_text.decoded(access_key), signature)


def parse_query(query: Mapping[str, str]) -> Claim:
    """Parse a presigned URL's credentials; raise `AccessDenied` if one is missing or malformed."""
    access_key, signature, expires = (query.get(name, "") for name in QUERY_FIELDS)
    if not (access_key and signature and expires):
        raise AccessDenied("A presigned URL needs AWSAccessKeyId, Signature and Expires.")
    if not (expires.isascii() and expires.isdigit() and len(expires) <= _MAX_EXPIRES_DIGITS):
        raise AccessDenied("Expires must be a number of seconds since 1970.")
    # An unescaped `+` was decoded as a space, which base64 never contains.
    return Claim(access_key, signature.replace(" ", "+"), expires)


def canonical_queries(raw_query: bytes, names: Collection[str]) -> list[bytes]:
    """Return the signed part of the query, in both spellings in use: `?acl` and as it was sent."""
    pairs = sorted(
        (_unquote(name), equals, _unquote(value))
        for name, equals, value in (piece.partition(b"=") for piece in raw_query.split(b"&"))
        if _unquote(name).decode("latin-1") in names
    )
    if not pairs:
        return [b""]
    for name, _, value in pairs:
        # Values are signed unescaped, so `a=1%26versionId%3D2` would pass for `a=1&versionId=2`.
        embedded = value.decode("latin-1").split("&")[1:]
        if any(piece.partition("=")[0] in names for piece in embedded):
            raise InvalidArgument(
                "This value is ambiguous in Signature Version 2. Use AWS4-HMAC-SHA256.",
                argument_name=name.decode(),
            )
    return [
        b"?" + b"&".join(name + equals + value if value else name for name, equals, value in pairs),
        b"?" + b"&".join(b"".join(pair) for pair in pairs),
    ]


def string_to_sign(method: str, headers: Mapping[str, str], date: str, resource: bytes) -> bytes:
    """Build the signed text from lower-case header names and trimmed Latin-1 values."""
    lines = [method, headers.get("content-md5", ""), headers.get("content-type", ""), date]
    lines += [f"{name}:{headers[name]}" for name in sorted(headers) if name.startswith("x-amz-")]
    return "\n".join(lines).encode("latin-1") + b"\n" + resource


def verify(claim: Claim, secret: str, candidates: Sequence[bytes]) -> None:
    """Raise `SignatureDoesNotMatch` unless the claim signs one of the candidate strings."""
    for text in dict.fromkeys(candidates):
        expected = base64.b64encode(hmac.digest(secret.encode(), text, "sha1"))
        if hmac.compare_digest(expected, claim.signature.encode()):
            return
    raise SignatureDoesNotMatch(
        AWSAccessKeyId=claim.access_key,
        string_to_sign=candidates[0].decode("utf-8", "replace"),
        signature_provided=claim.signature,
    )


def _unquote(raw: bytes) -> bytes:
    return unquote_to_bytes(raw.replace(b"+", b" "))
