"""The paths under `/minio/` that are MinIO's own. All others are keys of a bucket named `minio`.

They count only in path style, and only while the setting `s3.minio_routes` is on.
"""

from __future__ import annotations

import re

PREFIX = b"/minio/"
LIVE = b"/minio/health/live"
READY = b"/minio/health/ready"
CLUSTER = b"/minio/health/cluster"
CLUSTER_READ = b"/minio/health/cluster/read"
HEALTH = frozenset({LIVE, READY, CLUSTER, CLUSTER_READ})

_HEALTH_OPTIONS = (b"maintenance", b"verify", b"deployment-type")
_ADMIN = re.compile(rb"/minio/(admin/v[1-4]|kms/v1)/")
_METRICS = re.compile(
    rb"/minio/(prometheus/metrics|v2/metrics/(cluster|node|bucket|resource)|metrics/v3(/.*)?)"
)


def without_health_options(raw_query: bytes) -> bytes:
    """What is left of a health check's query. Anything else means a bucket named `minio`."""
    pairs = raw_query.split(b"&")
    return b"&".join(pair for pair in pairs if pair.partition(b"=")[0] not in _HEALTH_OPTIONS)


def is_admin(raw_path: bytes) -> bool:
    """Whether the path belongs to the admin API, or to the KMS API that `mc admin kms` calls."""
    return _ADMIN.match(raw_path) is not None


def is_metrics(raw_path: bytes) -> bool:
    """Whether the path is one that Prometheus scrapes from MinIO."""
    return _METRICS.fullmatch(raw_path) is not None
