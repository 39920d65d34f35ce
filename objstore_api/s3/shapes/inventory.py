"""Inventory configurations as XML."""

from __future__ import annotations

from collections.abc import Sequence

from buckets.configuration.encryption import SSE_KMS, SSE_S3
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.rules import group, section
from objstore_api.s3.shapes.xml import element
from objstore_core.base.errors import InvalidS3DestinationBucket, MalformedXML
from objstore_core.tenants.policy.parser import ARN_PREFIX
from objstore_features.inventory.configuration import Report

_ROOT = "InventoryConfiguration"
_PARTS = (
    "Destination", "IsEnabled", "Filter", "Id", "IncludedObjectVersions", "OptionalFields",
    "Schedule",
)  # fmt: skip
_TARGET_PARTS = ("AccountId", "Bucket", "Format", "Prefix", "Encryption")


def parse_inventory(body: bytes) -> Report:
    root = xml.parse(body, _ROOT)
    root.only(*_PARTS)
    outer = section(root, "Destination", "S3BucketDestination")
    target = section(outer, "S3BucketDestination", *_TARGET_PARTS)
    arn, enabled = target.required("Bucket").strip(), root.required("IsEnabled").strip().lower()
    if not arn.startswith(ARN_PREFIX):
        raise InvalidS3DestinationBucket(f"The destination has the form {ARN_PREFIX}BUCKET.")
    if enabled not in ("true", "false"):
        raise MalformedXML("<IsEnabled> must be true or false.")
    encryption = section(target, "Encryption", "SSE-S3", "SSE-KMS")
    if len(encryption.children) > 1:
        raise MalformedXML("<Encryption> has either <SSE-S3> or <SSE-KMS>.")
    algorithm, key_id = SSE_S3 if encryption.children else None, None
    if encryption.child("SSE-KMS") is not None:
        algorithm, key_id = (
            SSE_KMS,
            section(encryption, "SSE-KMS", "KeyId").required("KeyId").strip(),
        )
    fields = section(root, "OptionalFields", "Field").children
    return Report(
        id=root.required("Id").strip(),
        enabled=enabled == "true",
        prefix=section(root, "Filter", "Prefix").value("Prefix"),
        versions=root.required("IncludedObjectVersions").strip(),
        frequency=section(root, "Schedule", "Frequency").required("Frequency").strip(),
        optional_fields=tuple(field.text.strip() for field in fields),
        format=target.required("Format").strip(),
        destination_bucket=arn.removeprefix(ARN_PREFIX),
        destination_prefix=target.value("Prefix"),
        destination_account=(target.value("AccountId") or "").strip() or None,
        encryption=algorithm,
        kms_key_id=key_id,
    )


def inventory_result(report: Report) -> bytes:
    return xml.document(_ROOT, _parts(report))


def inventory_list(reports: Sequence[Report], token: str | None, next_token: str | None) -> bytes:
    return xml.document(
        "ListInventoryConfigurationsResult",
        [
            element("ContinuationToken", token),
            *(group(_ROOT, *_parts(report)) for report in reports),
            element("IsTruncated", next_token is not None),
            element("NextContinuationToken", next_token),
        ],
    )


def _parts(report: Report) -> list[str]:
    encryption = group("SSE-KMS", element("KeyId", report.kms_key_id))
    target = group(
        "S3BucketDestination",
        element("AccountId", report.destination_account),
        element("Bucket", ARN_PREFIX + report.destination_bucket),
        element("Format", report.format),
        element("Prefix", report.destination_prefix),
        group("Encryption", "<SSE-S3/>" if report.encryption == SSE_S3 else encryption),
    )
    return [
        group("Destination", target),
        element("IsEnabled", report.enabled),
        group("Filter", element("Prefix", report.prefix)),
        element("Id", report.id),
        element("IncludedObjectVersions", report.versions),
        group("OptionalFields", *(element("Field", name) for name in report.optional_fields)),
        group("Schedule", element("Frequency", report.frequency)),
    ]
