"""CORS for requests that no bucket's rules cover: the setting `s3.default_cors_origins`."""

from collections.abc import Sequence
from fnmatch import fnmatchcase

from buckets.configuration.cors import METHODS, CorsRule

# Browsers ignore the wildcard in a request with credentials, so the usual headers are named too.
_EXPOSED = (
    "Accept-Ranges", "Content-Disposition", "Content-Encoding", "Content-Range", "Date", "ETag",
    "Location", "Retry-After", "x-amz-bucket-region", "x-amz-request-id", "x-amz-version-id", "*",
)  # fmt: skip


def rule_for(patterns: Sequence[str], origin: str, method: str) -> CorsRule | None:
    """A rule that allows this origin everything, if one of the patterns matches it."""
    is_valid = origin and origin.isascii() and origin.isprintable() and "*" not in origin
    if not is_valid or method not in METHODS:
        return None
    # A bracket belongs to an IPv6 address, and starts no character class.
    if not any(fnmatchcase(origin.lower(), one.lower().replace("[", "[[]")) for one in patterns):
        return None
    return CorsRule(allowed_origins=[origin], allowed_methods=METHODS, expose_headers=_EXPOSED)
