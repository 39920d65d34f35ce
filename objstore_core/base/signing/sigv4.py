"""Signature Version 4, pure: from raw bytes to yes or no.

Here: the canonical request, keys, chunk and trailer signatures. Not here: what a request says of
its signature (objstore_core.base.signing.sigv4_claim), which requests need what
(objstore_api.s3.auth.gate), the clock, any look-up.

Everything is computed from the raw path, query and header bytes: what was signed is what is routed.
Clients that send a target spelled otherwise than they signed it are understood.
Comparisons of signatures take the same time whatever differs.
"""

from __future__ import annotations

import hmac
import re
from collections.abc import Iterable, Iterator, KeysView, Mapping
from functools import lru_cache
from hashlib import sha256
from urllib.parse import unquote_to_bytes

from objstore_core.base.errors import SignatureDoesNotMatch
from objstore_core.base.hashing.checksums import EMPTY_SHA256
from objstore_core.base.signing import header_text
from objstore_core.base.signing.sigv4_claim import ALGORITHM, Claim

UNSIGNED = "UNSIGNED-PAYLOAD"
STREAMING = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
STREAMING_TRAILER = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
STREAMING_UNSIGNED_TRAILER = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
CONSTANTS = frozenset({UNSIGNED, STREAMING, STREAMING_TRAILER, STREAMING_UNSIGNED_TRAILER})
_UNRESERVED = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.~"
_QUERY_SAFE = _UNRESERVED + b"%"
_PATH_SAFE = _UNRESERVED + b"%/"
# What Latin-1 further calls a space may be part of a letter's UTF-8 bytes.
_BLANKS = re.compile(r"[ \t]+")
# Copying a hash is cheaper than having OpenSSL set up a new one.
_SHA256 = sha256()


def canonical_request(
    *,
    method: str,
    raw_path: bytes,
    raw_query: bytes,
    headers: Mapping[str, str],
    signed_headers: str,
    payload_hash: str,
    leave_out: bytes = b"",
    sorts_values: bool = True,
) -> bytes:
    """The canonical request. `leave_out` names the query parameter holding the signature."""
    names = header_names(signed_headers)
    fields = "".join([f"{name}:{headers.get(name, '')}\n" for name in names])
    if " " in fields or "\t" in fields:
        fields = "".join([f"{name}:{_squeezed(headers.get(name, ''))}\n" for name in names])
    tail = f"{fields}\n{signed_headers}\n{payload_hash}".encode("latin-1", "replace")
    query = canonical_query(raw_query, leave_out, sorts_values) if raw_query else b""
    return b"\n".join((method.encode(), raw_path, query, tail))


@lru_cache(maxsize=64)
def header_names(signed_headers: str) -> KeysView[str]:
    """The names of `SignedHeaders` as an ordered set. A client uses only a few such lists."""
    return dict.fromkeys(signed_headers.split(";")).keys()


def _squeezed(value: str) -> str:
    return _BLANKS.sub(" ", value.strip(" \t"))


def canonical_query(raw_query: bytes, leave_out: bytes = b"", sorts_values: bool = True) -> bytes:
    """The query sorted by name and value, a name without value written `name=`."""
    pairs = []
    for piece in raw_query.split(b"&"):
        if not piece:
            continue
        name, _, value = piece.partition(b"=")
        name, value = _escaped(name), _escaped(value)
        if name != leave_out or not leave_out:
            pairs.append((name, value))
    pairs.sort(key=None if sorts_values else lambda pair: pair[0])
    return b"&".join([name + b"=" + value for name, value in pairs])


def escaped_path(raw_path: bytes) -> bytes:
    """The path with every byte escaped that a client may have signed escaped but sent bare.

    What is escaped already stays as it is, so the decoded path is the same.
    """
    return _escape(raw_path, _PATH_SAFE)


def respelled_query(raw_query: bytes) -> bytes:
    """The same names and values in the escapes S3 asks for: none of unreserved bytes, hex in upper
    case. Browsers and Java write `~` escaped into URLs that were signed with it bare.
    """
    return b"&".join(
        b"=".join(
            _escape(unquote_to_bytes(part.replace(b"+", b" ")), _UNRESERVED)
            for part in piece.split(b"=", 1)
        )
        for piece in raw_query.split(b"&")
    )


def string_to_sign(timestamp: str, scope: str, canonical: bytes) -> bytes:
    hashed = _SHA256.copy()
    hashed.update(canonical)
    digest = hashed.hexdigest()
    return f"{ALGORITHM}\n{timestamp}\n{scope}\n{digest}".encode()


class SigningKey:
    """The key of one secret, day and region. Its part of every HMAC is done once."""

    __slots__ = ("_inner", "_outer", "scope")

    def __init__(self, secret: str, day: str, region: str, service: str) -> None:
        self.scope = f"{day}/{region}/{service}/aws4_request"
        key = b"AWS4" + secret.encode()
        for part in (day, region, service, "aws4_request"):
            key = hmac.digest(key, part.encode(), "sha256")
        # RFC 2104 over two hashes: copying an `hmac` object costs more.
        block = key.ljust(64, b"\0")
        self._inner = sha256(bytes(byte ^ 0x36 for byte in block))
        self._outer = sha256(bytes(byte ^ 0x5C for byte in block))

    def sign(self, text: bytes) -> str:
        inner, outer = self._inner.copy(), self._outer.copy()
        inner.update(text)
        outer.update(inner.digest())
        return outer.hexdigest()


_keys: dict[tuple[str, str, str, str], SigningKey] = {}


def signing_key(secret: str, day: str, region: str, service: str = "s3") -> SigningKey:
    """The key of one secret, day and region; remembered."""
    wanted = (secret, day, region, service)
    known = _keys.get(wanted)
    if known is None:
        if len(_keys) >= 4096:
            _keys.clear()
        known = _keys[wanted] = SigningKey(*wanted)
    return known


def verify(
    claim: Claim,
    secret: str,
    *,
    method: str,
    raw_path: bytes,
    raw_query: bytes,
    headers: Mapping[str, str],
    payload_hash: str,
) -> SigningKey:
    """The signing key when the claim holds; `SignatureDoesNotMatch` when it does not."""
    key = signing_key(secret, claim.day, claim.region, claim.service)
    leave_out = b"X-Amz-Signature" if claim.is_query else b""
    spellings = [(raw_path, raw_query, True, headers)]
    for path, query, sorts_values, values in spellings:
        canonical = canonical_request(
            method=method,
            raw_path=path,
            raw_query=query,
            headers=values,
            signed_headers=claim.signed_headers,
            payload_hash=payload_hash,
            leave_out=leave_out,
            sorts_values=sorts_values,
        )
        text = string_to_sign(claim.timestamp, key.scope, canonical)
        if hmac.compare_digest(key.sign(text), claim.signature):
            return key
        if len(spellings) == 1:
            as_sent = text, canonical
            if raw_query.count(b"events=") > 1:
                # MinIO's clients sign the values of this list in the order that they send them.
                spellings.append((raw_path, raw_query, False, headers))
            spellings += [(*one, True, headers) for one in _other_spellings(raw_path, raw_query)]
            others = _other_headers(headers, claim.signed_headers.split(";"))
            spellings += [(*one[:3], other) for other in others for one in spellings]
    text, canonical = as_sent
    raise SignatureDoesNotMatch(
        AWSAccessKeyId=claim.access_key,
        string_to_sign=text.decode("utf-8", "replace"),
        signature_provided=claim.signature,
        canonical_request=canonical.decode("utf-8", "replace"),
    )


def _other_headers(headers: Mapping[str, str], signed: list[str]) -> Iterator[Mapping[str, str]]:
    """The signed headers as the client may have seen them."""
    values = {name: headers.get(name, "") for name in signed}
    if values.get("expect") == "":
        # A proxy answers this header itself and drops it. It has only one valid value.
        values["expect"] = "100-continue"
        yield values
    folded = {name: header_text.with_spaces_folded(name, value) for name, value in values.items()}
    if folded != values:
        yield folded
    if values.get("accept-encoding", "identity") != "identity":
        # AWS's Go SDK signs this value, and proxies replace it. No signed response is encoded.
        yield values | {"accept-encoding": "identity"}
        if folded != values:
            yield folded | {"accept-encoding": "identity"}


def _other_spellings(raw_path: bytes, raw_query: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Path and query as they may have been signed; all mean the same target as what came."""
    query = respelled_query(raw_query)
    if query != raw_query:
        yield raw_path, query
    path = escaped_path(raw_path)
    if path != raw_path:
        yield path, raw_query
        if query != raw_query:
            yield path, query


class ChunkChain:
    """The chain of chunk signatures that begins with the request's own."""

    __slots__ = ("_head", "_key", "_previous", "_trailer_head")

    def __init__(self, key: SigningKey, timestamp: str, scope: str, seed: str) -> None:
        self._key = key
        self._head = f"AWS4-HMAC-SHA256-PAYLOAD\n{timestamp}\n{scope}\n"
        self._trailer_head = f"AWS4-HMAC-SHA256-TRAILER\n{timestamp}\n{scope}\n"
        self._previous = seed

    def chunk(self, digest_hex: str) -> str:
        """The signature of the next chunk, whose SHA-256 is given."""
        text = f"{self._head}{self._previous}\n{EMPTY_SHA256}\n{digest_hex}"
        self._previous = self._key.sign(text.encode())
        return self._previous

    def trailer(self, block: bytes) -> str:
        """The signature of the trailer block `name:value\\n...`."""
        text = f"{self._trailer_head}{self._previous}\n{sha256(block).hexdigest()}"
        return self._key.sign(text.encode())


def is_same(expected: str, given: str) -> bool:
    return hmac.compare_digest(expected.encode(), given.encode("latin-1", "replace"))


def quote(text: str, *, keep_slash: bool) -> str:
    """RFC 3986 escapes, upper-case hex, `~` bare."""
    return _escape(text.encode(), _UNRESERVED + b"/" if keep_slash else _UNRESERVED).decode()


def _escaped(raw: bytes) -> bytes:
    if not raw.translate(None, _QUERY_SAFE):
        return raw
    return _escape(raw.replace(b"+", b" "), _QUERY_SAFE)


def _escape(raw: bytes, safe: Iterable[int]) -> bytes:
    allowed = frozenset(safe)
    return b"".join(b"%c" % byte if byte in allowed else b"%%%02X" % byte for byte in raw)
