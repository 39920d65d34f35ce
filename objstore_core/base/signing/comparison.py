"""Compares the canonical request of Signature Version 4 that a client signed with the server's."""

from __future__ import annotations

import hashlib
import re
from typing import NamedTuple

from objstore_core.base.errors import InvalidArgument

MAX_PASTED_LENGTH = 100_000

_SECRET_NAME = re.compile(
    r"token|secret|passw|cookie|authorization|customer-key|api-?key|signature|assertion", re.I
)
_HIDDEN = re.compile(r"\[hidden-[0-9a-f]{4}\]")
_METHOD = re.compile(r"\b(GET|HEAD|PUT|POST|DELETE|OPTIONS|PATCH)$", re.I)

_ADVICE = {
    "Method": "The request was sent with another method than it was signed for.",
    "Path": "Encode the key exactly once, and do not let a proxy rewrite or normalize the path.",
    "Query string": "Parameters must be sorted and percent-encoded, and not change after signing.",
    "Header host": "Sign for the address that you call, and have proxies pass Host with its port.",
    "Header order": "Headers must be sorted by name.",
    "Signed headers": "This list must be the SignedHeaders that the request declares.",
    "Payload hash": "It must be x-amz-content-sha256, or UNSIGNED-PAYLOAD for a presigned URL.",
    "Header x-amz-date": "The pasted text may be that of another request.",
}
_HEADER_ADVICE = "The client or a proxy changed this header after the request was signed."


class Difference(NamedTuple):
    """A value is None on the side that lacks the part."""

    part: str
    server: str | None
    client: str | None
    advice: str


def redact(text: str) -> str:
    """Replace the values of headers and parameters that may be credentials.

    A 16-bit fingerprint remains, which is enough to compare values and too short to recover one.
    """
    lines = []
    for line in text.split("\n"):
        name, colon, _ = line.partition(":")
        if colon and "=" not in name and not line.startswith("/"):
            line = _redact_pair(line, ":")
        if not line.startswith("/") or "?" in line:
            line = "&".join(_redact_pair(pair, "=") for pair in line.split("&"))
        lines.append(line)
    return "\n".join(lines)


def compare(server: str, pasted: str) -> list[Difference]:
    """The parts that differ. `pasted` may be a client's debug log with several requests."""
    if len(pasted) > MAX_PASTED_LENGTH:
        raise InvalidArgument(f"Paste at most {MAX_PASTED_LENGTH:,} characters.")
    pasted = pasted.replace("\r\n", "\n")
    # Some SDKs log it as one quoted string.
    candidates = _find_requests(pasted) or _find_requests(pasted.replace("\\n", "\n"))
    if not candidates:
        raise InvalidArgument(
            "No canonical request was found. It starts with a line such as GET, and ends with an"
            " empty line, the signed headers and the payload's hash. If the log of the AWS CLI or"
            " boto3 has none, run it again with BOTO_DISABLE_CRT=true."
        )
    ours = _parts(server.split("\n"))
    return min((_differences(ours, theirs) for theirs in candidates), key=len)


def _redact_pair(pair: str, separator: str) -> str:
    name, _, value = pair.partition(separator)
    if not value or _HIDDEN.fullmatch(value) or not _SECRET_NAME.search(name):
        return pair
    fingerprint = hashlib.sha256(value.encode(errors="replace")).hexdigest()[:4]
    return f"{name}{separator}[hidden-{fingerprint}]"


def _find_requests(text: str) -> list[dict[str, str]]:
    lines = [line.lstrip() for line in text.split("\n")]
    found, start = [], None
    for index, line in enumerate(lines[:-2]):
        if lines[index + 1].startswith("/") and (method := _METHOD.search(line.rstrip())):
            start, lines[index] = index, method[0]
        elif start is not None and index > start + 3 and not line:
            payload_hash = re.split(r"[^\w-]", lines[index + 2])[0]
            request = "\n".join([*lines[start : index + 2], payload_hash])
            found.append(_parts(redact(request).split("\n")))
            start = None
    return found


def _parts(lines: list[str]) -> dict[str, str]:
    headers = [line.partition(":") for line in lines[3:-3]]
    names = [name for name, _, _ in headers]
    return {
        "Method": lines[0],
        "Path": lines[1],
        "Query string": lines[2],
        **{f"Header {name}": value for name, _, value in headers},
        "Header order": "sorted" if names == sorted(set(names)) else ", ".join(names),
        "Signed headers": lines[-2],
        "Payload hash": lines[-1],
    }


def _differences(ours: dict[str, str], theirs: dict[str, str]) -> list[Difference]:
    return [
        Difference(part, ours.get(part), theirs.get(part), _ADVICE.get(part, _HEADER_ADVICE))
        for part in ours | theirs
        if ours.get(part) != theirs.get(part)
    ]
