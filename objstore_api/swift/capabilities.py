"""`/info`, and the refusal of the features that it lists as unsupported."""

from __future__ import annotations

import orjson

from buckets.configuration import container
from objects.services.large_objects import segments
from objects.store import Store
from objstore_api.swift import listings, temp_urls
from objstore_api.swift.request import Request
from objstore_api.swift.response import Response
from objstore_core.base.errors import InvalidArgument
from objstore_core.base.names import MAX_KEY_BYTES
from objstore_core.base.version import VERSION

# Swift clients expect a policy's name. How a bucket is stored is for operators to choose.
STORAGE_POLICY = "default"
MAX_BULK_DELETES = 10_000
HEARTBEAT_S = 10

# Each feature, with the headers and query parameters that ask for it.
UNSUPPORTED = {
    "keystone": (),
    "symlink": ("x-symlink-target",),
    "container_sync": ("x-container-sync-to", "x-container-sync-key"),
    "versioned_writes": ("x-versions-location", "x-history-location"),
    "object_versioning": ("x-versions-enabled", "version-id", "versions"),
    "account_acls": ("x-account-access-control",),
    "account_quotas": ("x-account-meta-quota-bytes", "x-account-quota-bytes"),
    "container_quotas": ("x-container-meta-quota-bytes", "x-container-meta-quota-count"),
    "bulk_upload": ("extract-archive",),
    "formpost": (),
    "staticweb": ("x-container-meta-web-index", "x-container-meta-web-listings"),
}
_FEATURES = {name: feature for feature, names in UNSUPPORTED.items() for name in names}
_TURNED_OFF = ("", "{}", "false")


def refuse_unsupported(request: Request) -> None:
    """Ignoring one of these would report a success that did nothing. Turning one off is fine."""
    for name in sorted(_FEATURES.keys() & (request.headers.keys() | request.query.keys())):
        if name in request.query or request.headers[name].lower() not in _TURNED_OFF:
            raise InvalidArgument(f"{name} is not supported: this store has no {_FEATURES[name]}.")


async def info(request: Request, store: Store) -> Response:
    limits = store.config.limits
    document = {
        "swift": {
            "version": VERSION,
            "max_file_size": limits.put_bytes,
            "max_header_size": limits.header_bytes,
            "max_object_name_length": MAX_KEY_BYTES,
            "max_container_name_length": container.MAX_NAME_BYTES,
            "max_meta_count": container.MAX_META_COUNT,
            "max_meta_name_length": container.MAX_META_NAME_BYTES,
            "max_meta_value_length": container.MAX_META_VALUE_BYTES,
            "max_meta_overall_size": container.MAX_META_BYTES,
            "account_listing_limit": listings.LIMIT,
            "container_listing_limit": listings.LIMIT,
            "allow_account_management": False,
            "allow_open_expired": False,
            "strict_cors_mode": True,
            "policies": [{"name": STORAGE_POLICY, "aliases": STORAGE_POLICY, "default": True}],
        },
        "tempauth": {"account_acls": False},
        "slo": {
            "max_manifest_segments": segments.MAX_STATIC_SEGMENTS,
            "max_manifest_size": segments.MAX_MANIFEST_BYTES,
            "min_segment_size": 1,
            "yield_frequency": HEARTBEAT_S,
            "allow_async_delete": False,
        },
        "dlo": {"max_segments": segments.MAX_DYNAMIC_SEGMENTS},
        "tempurl": {
            "methods": temp_urls.METHODS,
            "allowed_digests": list(temp_urls.DIGESTS.values()),
        },
        "bulk_delete": {
            "max_deletes_per_request": MAX_BULK_DELETES,
            "max_failed_deletes": MAX_BULK_DELETES,
        },
        "objstore": {"unsupported": list(UNSUPPORTED)},
    }
    return Response(
        200, {"content-type": "application/json; charset=utf-8"}, orjson.dumps(document)
    )
