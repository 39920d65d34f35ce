"""Storage policies that survive the loss of as many drives as MinIO's erasure code does."""

from __future__ import annotations

import shutil
from collections import Counter
from itertools import islice

from objstore_features.minio_volume.volume import Volume
from objstore_features.switching import survey
from storage_nodes.cluster import default_policy
from storage_nodes.policy import policy

_SAMPLE_KEYS = 100


def at_least(usual: str, data_shards: int, parity_shards: int) -> str:
    """`usual`, unless it has less parity than MinIO's code. Then it is that code."""
    if policy(usual).parity >= parity_shards:
        return usual
    return _same_code(usual, data_shards, parity_shards)


def _same_code(usual: str, data_shards: int, parity_shards: int) -> str:
    name = f"ec-{data_shards}-{parity_shards}" if data_shards > 1 else f"rep-{1 + parity_shards}"
    return policy(name).in_group(policy(usual).group).name


def default_for(volume: Volume) -> str | None:
    """The code of most sampled objects, if the store's choice has less parity or would not fit."""
    codes = Counter(
        (version.data_shards, version.parity_shards)
        for bucket in survey.bucket_names(volume)
        for key in islice(volume.walk(bucket), _SAMPLE_KEYS)
        for version in key.versions
        if version.size_bytes
    )
    if not codes or default_policy.is_configured():
        return None
    usual = default_policy.current()
    data, parity = codes.most_common(1)[0][0]
    wanted = at_least(usual, data, parity)
    growth = policy(wanted).width * data / (policy(wanted).needed * (data + parity))
    disks = (shutil.disk_usage(drive.root) for drive in volume.layout.drives)
    if parity and any(disk.used * (growth - 1) > disk.free / 2 for disk in disks):
        wanted = _same_code(usual, data, parity)
    return None if wanted == usual else wanted
