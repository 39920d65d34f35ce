"""The headers that tell shared caches what they may do with the response to a GET or HEAD."""

from __future__ import annotations

from buckets.configuration.cors import CorsConfiguration
from objstore_cdn import cacheability, origin
from s3.wire import Call, Header, encoded_headers

_NOT_SHARED = encoded_headers(cacheability.NOT_SHARED)
_HAS_OBJECT = frozenset({200, 206, 304})
_OBJECT_READS = frozenset({"GetObject", "HeadObject"})


def with_cache_headers(call: Call, status: int, headers: list[Header]) -> list[Header]:
    """Only an object that everyone may always read is left to the cache's own rules."""
    if call.fill is not None:
        return _for_edge(call, call.fill, status, headers)
    if call.caller is None and status in _HAS_OBJECT:
        found = call.found if call.operation.name in _OBJECT_READS else call.served
        if found is not None and cacheability.is_shareable(
            found, call, call.query.get("versionId")
        ):
            return headers
    return headers + _NOT_SHARED


def _for_edge(call: Call, fill: origin.Fill, status: int, headers: list[Header]) -> list[Header]:
    found, stored = call.served, None
    vary = [value.decode() for name, value in headers if name == b"vary"]
    if found is not None and status in _HAS_OBJECT and cacheability.is_shareable(found, call):
        assert found.bucket is not None
        assert found.version is not None
        stored = found.version.headers
        if "origin" not in call.headers and found.bucket.configuration.get(CorsConfiguration):
            vary.append("Origin")  # or this copy, without CORS headers, would be served to scripts
    target = call.raw_path + (b"?" + call.raw_query if call.raw_query else b"")
    added = origin.response_headers(fill, target.decode("latin-1"), stored)
    if vary:
        added["vary"] = ", ".join(vary)  # nginx before 1.23 reads only the last of several
    return [pair for pair in headers if pair[0].decode() not in added] + encoded_headers(added)
