"""Replication rules as XML."""

from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from core.errors import MalformedXML
from s3.shapes import xml
from s3.shapes.rules import group, number, parse_filter, print_filter, section
from s3.shapes.xml import Node, element

_MARKERS = "DeleteMarkerReplication"
_ENCRYPTION = "EncryptionConfiguration"
_KMS_OBJECTS = "SseKmsEncryptedObjects"
_EXISTING = "ExistingObjectReplication"
# Not in AWS's schema; MinIO's clients send it.
_DELETES = "DeleteReplication"


def parse_replication(body: bytes) -> ReplicationConfiguration:
    node = xml.parse(body, "ReplicationConfiguration")
    node.only("Role", "Rule")
    return ReplicationConfiguration(
        [_parsed_rule(one) for one in node.all("Rule")], node.value("Role") or ""
    )


def _parsed_rule(node: Node) -> ReplicationRule:
    node.only(
        "ID",
        "Status",
        "Priority",
        "Prefix",
        "Filter",
        "Destination",
        "SourceSelectionCriteria",
        _MARKERS,
        _EXISTING,
        _DELETES,
    )
    # Lag is always measured, and changes to the tags and ACLs of replicas always replicate.
    # So do encrypted objects.
    section(node, "SourceSelectionCriteria", "ReplicaModifications", _KMS_OBJECTS)
    destination = section(node, "Destination", "Bucket", "StorageClass", "Metrics", _ENCRYPTION)
    key_id = section(destination, _ENCRYPTION, "ReplicaKmsKeyID").value("ReplicaKmsKeyID")
    switches = {
        one.name: _is_enabled(one)
        for name in (_MARKERS, _EXISTING, _DELETES)
        if (one := node.child(name))
    }
    return ReplicationRule(
        id=node.value("ID") or "",
        enabled=_is_enabled(node),
        priority=number(node, "Priority"),
        destination=destination.required("Bucket").strip(),
        storage_class=destination.value("StorageClass") or None,
        kms_key_id=(key_id or "").strip() or None,
        # As in S3, the older form without <Filter> replicates delete markers.
        delete_markers=switches.get(_MARKERS, node.child("Filter") is None),
        existing_objects=switches.get(_EXISTING, False),
        version_deletes=switches.get(_DELETES, False),
        **parse_filter(node, with_sizes=False),
    )


def _is_enabled(node: Node) -> bool:
    status = node.required("Status").strip()
    if status not in ("Enabled", "Disabled"):
        raise MalformedXML("<Status> must be Enabled or Disabled.")
    return status == "Enabled"


def replication_result(rules: ReplicationConfiguration) -> bytes:
    return xml.document(
        "ReplicationConfiguration", (element("Role", rules.role), *map(_printed_rule, rules.rules))
    )


def _printed_rule(rule: ReplicationRule) -> str:
    shows_markers = rule.has_filter_element or not rule.delete_markers
    return group(
        "Rule",
        element("ID", rule.id),
        element("Priority", rule.priority),
        _status(rule.enabled),
        print_filter(rule.prefix, rule.tags)
        if rule.has_filter_element
        else element("Prefix", rule.prefix),
        group(
            "Destination",
            element("Bucket", rule.destination),
            element("StorageClass", rule.storage_class),
            group(_ENCRYPTION, element("ReplicaKmsKeyID", rule.kms_key_id)),
        ),
        group("SourceSelectionCriteria", group(_KMS_OBJECTS, _status(True)))
        if rule.kms_key_id
        else "",
        group(_MARKERS, _status(rule.delete_markers)) if shows_markers else "",
        group(_EXISTING, _status(True)) if rule.existing_objects else "",
        group(_DELETES, _status(True)) if rule.version_deletes else "",
    )


def _status(is_enabled: bool) -> str:
    return element("Status", "Enabled" if is_enabled else "Disabled")
