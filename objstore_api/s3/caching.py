"""The headers that tell shared caches what they may do with the response to a GET or HEAD."""

from __future__ import annotations

from time import monotonic

from buckets.access_levels import INTELLIGENT_TIERING
from buckets.configuration.cors import CorsConfiguration
from objects.metadata.found import VersionView
from objstore_api.s3.wire import Call, Header, encoded_headers
from objstore_core.base.config import config
from objstore_features.cdn import cacheability, origin

_NOT_SHARED = encoded_headers(cacheability.NOT_SHARED)
_HAS_OBJECT = frozenset({200, 206, 304})
_OBJECT_READS = frozenset({"GetObject", "HeadObject"})
_DAY_S = 86_400
# Varnish fails a response that has over 64 headers, of which the store needs up to 35.
_VARNISH_MAX_METADATA = 20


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
    found, stored, max_ttl_s = call.served, None, 0
    vary = [value.decode() for name, value in headers if name == b"vary"]
    if found is not None and status in _HAS_OBJECT and cacheability.is_shareable(found, call):
        assert found.bucket is not None
        assert found.version is not None
        stored, max_ttl_s = found.version.headers, _max_ttl_s(call, found.version)
        if "origin" not in call.headers and found.bucket.configuration.get(CorsConfiguration):
            vary.append("Origin")  # or this copy, without CORS headers, would be served to scripts
    target = call.raw_path + (b"?" + call.raw_query if call.raw_query else b"")
    added = origin.response_headers(fill, target.decode("latin-1"), stored, max_ttl_s)
    if vary:
        added["vary"] = ", ".join(vary)  # nginx before 1.23 reads only the last of several
    if fill.kind == "varnish":
        metadata = [pair for pair in headers if pair[0].startswith(b"x-amz-meta-")]
        if omitted := set(metadata[_VARNISH_MAX_METADATA:]):
            headers = [pair for pair in headers if pair not in omitted]
            added["x-amz-missing-meta"] = str(len(omitted))
    return [pair for pair in headers if pair[0].decode() not in added] + encoded_headers(added)


def _max_ttl_s(call: Call, version: VersionView) -> int:
    if monotonic() - call.started > config().cdn.repeat_after_s / 2:
        return 0  # it could reach the edge after both a purge and its repeat
    # The store sees no cache hits, so without a daily request it would archive a popular object.
    return _DAY_S if version.storage_class == INTELLIGENT_TIERING else origin.MAX_TTL_S
