"""A bucket's logging status as XML."""

from buckets.configuration.access_logging import DATE_SOURCES, BucketLogging
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.rules import group, section
from objstore_api.s3.shapes.xml import element
from objstore_core.base.errors import MalformedXML

_FORMAT = "TargetObjectKeyFormat"


def parse_logging(body: bytes) -> BucketLogging | None:
    """None turns logging off. Target grants are dropped: log objects are private."""
    root = xml.parse(body, "BucketLoggingStatus")
    root.only("LoggingEnabled")
    if root.child("LoggingEnabled") is None:
        return None
    node = section(root, "LoggingEnabled", "TargetBucket", "TargetPrefix", "TargetGrants", _FORMAT)
    key_format, partition_by = section(node, _FORMAT, "SimplePrefix", "PartitionedPrefix"), None
    if len(key_format.children) > 1:
        raise MalformedXML(f"<{_FORMAT}> has either <SimplePrefix> or <PartitionedPrefix>.")
    if key_format.child("PartitionedPrefix") is not None:
        partitioned = section(key_format, "PartitionedPrefix", "PartitionDateSource")
        partition_by = (partitioned.value("PartitionDateSource") or "DeliveryTime").strip()
        if partition_by not in DATE_SOURCES:
            raise MalformedXML(f"<PartitionDateSource> must be {' or '.join(DATE_SOURCES)}.")
    target = node.required("TargetBucket").strip()
    prefix = node.value("TargetPrefix") or ""
    return BucketLogging(target, prefix, partition_by, has_key_format=bool(key_format.children))


def logging_result(settings: BucketLogging | None, *, with_default_format: bool = False) -> bytes:
    if settings is None:
        return xml.document("BucketLoggingStatus", "")
    partitioned = group("PartitionedPrefix", element("PartitionDateSource", settings.partition_by))
    simple = "<SimplePrefix/>" if settings.has_key_format or with_default_format else ""
    enabled = group(
        "LoggingEnabled",
        element("TargetBucket", settings.target_bucket),
        element("TargetPrefix", settings.target_prefix),
        group(_FORMAT, partitioned or simple),
    )
    return xml.document("BucketLoggingStatus", enabled)
