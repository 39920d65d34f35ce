"""Compares what the reader finds on a volume with what MinIO served."""

import hashlib
import json
import random

from tests.support.minio_history import writer


def assert_same_versions(volume, served):
    keys = [key for bucket in volume.buckets() for key in volume.walk(bucket.name)]
    assert [key.name for key in keys if key.problem] == []
    found = {f"{key.bucket}/{key.name}": key.versions for key in keys if key.versions}
    assert found.keys() == served.keys(), found.keys() ^ served.keys()
    for name, versions in found.items():
        for version, expected in zip(versions, served[name], strict=True):
            shown = _shown(name, version)
            _drop_what_the_release_omits(version, shown, expected)
            assert shown == expected, f"{name}: {version.problem}\n{shown}\n{expected}"


def assert_settings_and_identities(volume):
    assert [one.name for one in volume.buckets()] == ["empty", "locked", "plain", "versioned"]
    documents = volume.bucket_settings("empty").documents
    assert b"arn:aws:s3:::empty/*" in documents["PolicyConfigJSON"]
    assert b"<Days>30</Days>" in documents["LifecycleConfigXML"]
    assert b"storage" in documents["TaggingConfigXML"]
    assert writer.KEY_NAME.encode() in documents["EncryptionConfigXML"]
    locked = volume.bucket_settings("locked")
    assert b"Enabled" in locked.documents["ObjectLockConfigXML"]
    assert 0 < volume.key("locked", "later").versions[0].modified_ns - locked.created_ns < 3600e9
    assert "compression" in json.loads(volume.document("config/config.json"))
    iam = {
        one.name.removeprefix("config/iam/"): json.loads(one.content)
        for one in volume.documents("config/iam")
    }
    for kind, (name, secret) in {
        "users": writer.USER,
        "service-accounts": writer.SERVICE_ACCOUNT,
    }.items():
        assert iam[f"{kind}/{name}/identity.json"]["credentials"]["secretKey"] == secret
    assert iam["groups/staff/members.json"]["members"] == ["alice"]
    assert iam["policydb/users/alice.json"]["policy"] == "long,readonly"
    (statement,) = iam["policies/long/policy.json"]["Policy"]["Statement"]
    assert sorted(statement["Resource"]) == writer.RESOURCES


def _shown(name, version):
    shown = {"id": version.id, "ms": version.modified_ns // 10**6}
    if version.is_delete_marker:
        return shown
    shown["size"] = version.size_bytes
    if version.problem:
        return shown | {"unreadable": version.problem.reason}
    body = b"".join(version.read())
    _assert_ranges(name, version, body)
    shown |= {"sha256": hashlib.sha256(body).hexdigest(), "etag": version.etag}
    if body and version.is_multipart:
        sums = version.checksum.parts if version.checksum else ()
        shown["parts"] = [
            [part.size_bytes, *sums[at : at + 1]] if part.number == at + 1 else None
            for at, part in enumerate(version.parts)
        ]
    return shown | {"tags": version.tags, "headers": _headers(version)}


def _assert_ranges(name, version, body):
    generator = random.Random(name)
    edges = (1 << 16, 1 << 19, 1 << 20, version.parts[0].size_bytes, len(body))
    starts = [edge - 1 for edge in edges] + [generator.randint(0, len(body)) for _ in range(3)]
    for start in (one for one in starts if 0 <= one <= len(body)):
        end = min(start + generator.choice((1, 2, 70_000)), len(body))
        is_equal = b"".join(version.read(start, end)) == body[start:end]
        assert is_equal, (name, start, end)


def _headers(version):
    headers = version.headers | {f"x-amz-meta-{k}": v for k, v in version.metadata.items()}
    headers["x-amz-object-lock-mode"] = version.lock.mode
    headers["x-amz-object-lock-retain-until-date"] = version.lock.retain_until
    headers["x-amz-object-lock-legal-hold"] = version.lock.legal_hold
    if checksum := version.checksum:
        headers[f"x-amz-checksum-{checksum.algorithm.lower()}"] = checksum.value
        headers["x-amz-checksum-type"] = "COMPOSITE" if checksum.is_composite else "FULL_OBJECT"
    if encryption := version.encryption:
        prefix = "x-amz-server-side-encryption"
        headers |= {prefix: encryption.algorithm, f"{prefix}-context": encryption.context}
        if encryption.algorithm == "aws:kms":
            headers[f"{prefix}-aws-kms-key-id"] = f"arn:aws:kms:{encryption.key_name}"
    return {name: value for name, value in headers.items() if value}


def _drop_what_the_release_omits(version, shown, expected):
    """Only some answers name the checksum's type. Older ones lack the checksum of an upload."""
    optional = "x-amz-checksum-" if version.is_multipart else "x-amz-checksum-type"
    for name in shown.get("headers", {}).keys() - expected.get("headers", {}).keys():
        if name.startswith(optional):
            del shown["headers"][name]
