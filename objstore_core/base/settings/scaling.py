"""The defaults that follow from the memory budget and the CPU quota.

`sections.py` declares those of a large host.
"""

from __future__ import annotations

_MIB = 1 << 20
# Below this budget, there is no room for the processes of Celery or for idle buffers.
TINY_BYTES = 768 * _MIB


def scaled_defaults(budget_bytes: int, cores: int, workers: int | None = None) -> dict[str, int]:
    """Values by the key of their setting. `workers` is `s3.workers`, if the user has set it."""
    mib = budget_bytes // _MIB
    workers = workers or _clamp(mib // 768, 1, cores // 2)
    # A machine has a little less memory than its nominal size.
    is_tiny, is_small = budget_bytes < TINY_BYTES, mib < 1536
    return {
        "s3.workers": workers,
        "database.shared_buffers": shared_buffers(budget_bytes),
        "database.listing_connections": 1 if is_small else 2,
        "console.threads": 2 if is_small else 4,
        "coding.segment_size": (16 if is_tiny else 32 if is_small else 64) * _MIB,
        "caches.bodies": _clamp((mib - 768) // 16 // workers, 4, 128) * _MIB,
        "caches.identities": 1000 if is_small else 10_000,
        "jobs.workers": 1 if is_small else 2,
        "jobs.external_threads": _clamp(mib // 224, 2, 16),
        "jobs.anti_entropy_batch": 10_000 if is_small else 50_000,
        "select.processes": _clamp(mib // 1024, 1, 3),
        "select.memory_bytes": (256 if mib < 3072 else 512) * _MIB,
        "sftp.memory_bytes": _clamp(mib // 8, 96, 1024) * _MIB,
    }


def shared_buffers(budget_bytes: int) -> int:
    """The size of the embedded PostgreSQL's page cache."""
    mib = budget_bytes // _MIB
    return max(_clamp(mib // (32 if mib < 1536 else 16), 16, 256), mib // 128) * _MIB


def _clamp(value: int, least: int, most: int) -> int:
    return max(least, min(value, most))
