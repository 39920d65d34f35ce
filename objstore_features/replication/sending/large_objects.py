"""A Swift manifest is replicated only if its segments are: alone, it holds none of the data."""

from __future__ import annotations

from buckets.configuration.replication import ReplicationConfiguration, parse_destination
from objects.metadata.found import Question
from objects.services.large_objects import assembly, segments
from objects.values import swift_headers, wire
from objstore_core.base.errors import NoSuchBucket
from objstore_features.replication.errors import Refused
from objstore_features.replication.transfers.changes import Change


async def require_segments_replicated(change: Change) -> None:
    """Raise `Refused` unless a rule sends each segment to the manifest's remote."""
    store, version = change.store, change.version
    if version is None or not swift_headers.is_manifest(version.headers):
        return
    remote, target = parse_destination(change.destination)
    if remote is None:
        local = (await store.look(Question(None, target))).bucket
        if local is None or local.tenant_id == change.bucket.tenant_id:
            return  # a replica in the same tenant reads the original segments
    for container, keys in (await _segment_keys(change)).items():
        try:
            name = await segments.bucket_of(store, change.bucket.tenant_id, container)
        except NoSuchBucket:
            continue  # there is nothing to lose
        bucket = (await store.look(Question(None, name))).bucket
        rules = bucket.configuration.get(ReplicationConfiguration) if bucket else None
        prefixes = tuple(
            rule.prefix or ""
            for rule in (rules.rules if rules else ())
            if rule.enabled and parse_destination(rule.destination)[0] == remote
        )
        if not all(key.startswith(prefixes) for key in keys):
            raise Refused(
                "The segments of this Swift large object are not replicated. Add a rule for"
                f" existing objects to the bucket {name}."
            )


async def _segment_keys(change: Change) -> dict[str, list[str]]:
    """By container. A dynamic manifest has its prefix as the only key."""
    version = change.version
    assert version is not None
    if header := version.headers.get(swift_headers.DYNAMIC):
        container, prefix = swift_headers.dynamic_source(header)
        return {container: [prefix]}
    wire_id = wire.shown(version.id, is_null=version.is_null)
    found = await change.store.look(Question(None, change.bucket.name, version.key, wire_id, True))
    keys: dict[str, list[str]] = {}
    if found.version is not None and found.version.id == version.id:
        for segment in await assembly.load(change.store, found, even_if_archived=True):
            if segment.name:
                container, key = segment.place
                keys.setdefault(container, []).append(key)
    return keys
