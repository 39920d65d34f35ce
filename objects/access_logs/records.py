"""One line of an access log, in the format of S3's server access logs. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import datetime
from urllib.parse import quote, unquote

from buckets.values import BucketView

_MAX_FIELD_LENGTH = 4096
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
# Whoever reads the log must not be able to repeat a presigned request, or learn an SSE-C key.
_SECRET_NAME = re.compile(
    r"signature|amz-mfa|security-token|customer-key|temp_url_sig|ldappassword|webidentity",
    re.IGNORECASE,
)
_SAFE = "!#$%&()*+,/:;<=>?@^`{|}"


@dataclass(slots=True, kw_only=True)
class Record:
    """`operation` has the form REST.PUT.OBJECT. `target` is the path and query as sent."""

    operation: str
    status: int
    request_id: str
    peer: str = ""
    requester: str | None = None
    key: str | None = None
    method: str = ""
    target: str = ""
    error_code: str | None = None
    bytes_sent: int = 0
    object_size: int | None = None
    duration_s: float | None = None
    referer: str | None = None
    user_agent: str | None = None
    version_id: str | None = None
    signature_version: str | None = None
    auth_type: str | None = None
    host: str | None = None
    tls_version: str | None = None

    def line(self, bucket: BucketView, at: datetime) -> bytes:
        request = self.method and f"{self.method} {_redacted(self.target)} HTTP/1.1"
        # As in S3, a step within a request, such as reading a copy's source, has bare dashes.
        quoted = _quoted if request else _word
        fields = (
            bucket.canonical_id,
            bucket.name,
            f"[{at:%d}/{_MONTHS[at.month - 1]}/{at:%Y:%H:%M:%S} +0000]",
            *map(_word, (self.peer, self.requester, self.request_id, self.operation)),
            quote(self.key[:_MAX_FIELD_LENGTH], errors="replace") if self.key else "-",
            quoted(request),
            *map(_word, (self.status, self.error_code, self.bytes_sent or None, self.object_size)),
            _word(None if self.duration_s is None else round(self.duration_s * 1000)),
            "-",  # turn-around time
            quoted(self.referer and _redacted(self.referer)),
            quoted(self.user_agent),
            _word(self.version_id),
            "-",  # host id
            _word(self.signature_version),
            "-",  # cipher suite
            _word(self.auth_type),
            _word(self.host),
            _word(self.tls_version),
            "- -",  # access point, ACL required
        )
        return " ".join(fields).encode() + b"\n"


def _word(value: str | int | None) -> str:
    return "-" if value in (None, "") else _escaped(str(value), _SAFE)


def _quoted(text: str | None) -> str:
    return f'"{_escaped(text or "-", _SAFE + " ")}"'


def _escaped(text: str, safe: str) -> str:
    """Header values hold one byte in each character."""
    text = text[:_MAX_FIELD_LENGTH]
    is_bytes = max(text) <= "\xff"
    return quote(text, safe, encoding="latin-1" if is_bytes else "utf-8", errors="replace")


def _redacted(target: str) -> str:
    path, mark, query = target.partition("?")
    pairs = (pair.partition("=") for pair in query.split("&"))
    return (
        path
        + mark
        + "&".join(
            name + equals + ("XXXX" if _SECRET_NAME.search(unquote(name)) else value)
            for name, equals, value in pairs
        )
    )
