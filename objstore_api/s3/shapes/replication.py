"""Replication rules as XML."""

from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.rules import group, number, parse_filter, print_filter, section
from objstore_api.s3.shapes.xml import Node, element
from objstore_core.base.errors import MalformedXML, OperationNotImplemented

_MARKERS = "DeleteMarkerReplication"
_ENCRYPTION = "EncryptionConfiguration"
_KMS_OBJECTS = "SseKmsEncryptedObjects"
_EXISTING = "ExistingObjectReplication"
# Not in AWS's schema; MinIO's clients send it.
_DELETES = "DeleteReplication"
_CRITERIA = "SourceSelectionCriteria"
_MODIFICATIONS = "ReplicaModifications"
_TRANSLATION = "AccessControlTranslation"
# The name of each element that has a status and a threshold, and the name of that threshold.
_METRICS = ("Metrics", "EventThreshold")
_TIME = ("ReplicationTime", "Time")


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
        _CRITERIA,
        _MARKERS,
        _EXISTING,
        _DELETES,
    )
    criteria = section(node, _CRITERIA, _MODIFICATIONS, _KMS_OBJECTS)
    if _switch(criteria, _KMS_OBJECTS) is False:
        raise OperationNotImplemented(
            f"<{_KMS_OBJECTS}> cannot be Disabled: encrypted objects are always replicated."
        )
    destination = section(
        node,
        "Destination",
        "Bucket",
        "Account",
        "StorageClass",
        _TRANSLATION,
        _ENCRYPTION,
        _METRICS[0],
        _TIME[0],
    )
    key_id = section(destination, _ENCRYPTION, "ReplicaKmsKeyID").value("ReplicaKmsKeyID")
    markers = _switch(node, _MARKERS)
    metrics, metrics_minutes = _threshold(destination, *_METRICS)
    time, time_minutes = _threshold(destination, *_TIME)
    return ReplicationRule(
        id=node.value("ID") or "",
        enabled=_is_enabled(node),
        priority=number(node, "Priority"),
        destination=destination.required("Bucket").strip(),
        storage_class=destination.value("StorageClass") or None,
        kms_key_id=(key_id or "").strip() or None,
        # As in S3, the older form without <Filter> replicates delete markers.
        delete_markers=node.child("Filter") is None if markers is None else markers,
        existing_objects=bool(_switch(node, _EXISTING)),
        version_deletes=bool(_switch(node, _DELETES)),
        replica_modifications=_switch(criteria, _MODIFICATIONS),
        owner_override=_overrides_owner(destination),
        account=(destination.value("Account") or "").strip() or None,
        metrics=metrics,
        metrics_minutes=metrics_minutes,
        replication_time=time,
        replication_time_minutes=time_minutes,
        xml_elements=_optional_elements(node, criteria, destination),
        **parse_filter(node, with_sizes=False),
    )


def _optional_elements(rule: Node, criteria: Node, destination: Node) -> list[str]:
    """Those that were written, of the elements whose presence no field of the rule shows."""
    parents = {
        **dict.fromkeys(("Filter", _MARKERS, _EXISTING, _DELETES, _CRITERIA), rule),
        "And": rule.child("Filter"),
        _KMS_OBJECTS: criteria,
        _ENCRYPTION: destination,
    }
    return [name for name, parent in parents.items() if parent and parent.child(name)]


def _switch(parent: Node, name: str, *others: str) -> bool | None:
    """The status of a child element, or None if it is absent."""
    if parent.child(name) is None:
        return None
    return _is_enabled(section(parent, name, "Status", *others))


def _threshold(destination: Node, name: str, threshold: str) -> tuple[bool | None, int | None]:
    inner = section(section(destination, name, "Status", threshold), threshold, "Minutes")
    return _switch(destination, name, threshold), number(inner, "Minutes")


def _overrides_owner(destination: Node) -> bool:
    if destination.child(_TRANSLATION) is None:
        return False
    if section(destination, _TRANSLATION, "Owner").required("Owner").strip() != "Destination":
        raise MalformedXML("<Owner> must be Destination.")
    return True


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
    written = _usual_elements(rule) if rule.xml_elements is None else rule.xml_elements

    def optional(name: str, *children: str) -> str:
        return (
            f"<{name}>{''.join(children)}</{name}>" if name in written else group(name, *children)
        )

    def switch(name: str, is_enabled: bool) -> str:
        return group(name, _status(is_enabled)) if name in written else ""

    return group(
        "Rule",
        element("ID", rule.id),
        element("Priority", rule.priority),
        _status(rule.enabled),
        _printed_filter(rule, written),
        group(
            "Destination",
            element("Bucket", rule.destination),
            element("Account", rule.account),
            element("StorageClass", rule.storage_class),
            group(_TRANSLATION, element("Owner", "Destination" if rule.owner_override else None)),
            optional(_ENCRYPTION, element("ReplicaKmsKeyID", rule.kms_key_id)),
            _printed_threshold(*_TIME, rule.replication_time, rule.replication_time_minutes),
            _printed_threshold(*_METRICS, rule.metrics, rule.metrics_minutes),
        ),
        optional(
            _CRITERIA,
            switch(_KMS_OBJECTS, True),
            group(_MODIFICATIONS, _status(rule.replica_modifications)),
        ),
        switch(_MARKERS, rule.delete_markers),
        switch(_EXISTING, rule.existing_objects),
        switch(_DELETES, rule.version_deletes),
    )


def _usual_elements(rule: ReplicationRule) -> list[str]:
    """For a rule from the REST API or from an earlier release."""
    is_shown = {
        "Filter": rule.has_filter_element,
        _MARKERS: rule.has_filter_element or not rule.delete_markers,
        _EXISTING: rule.existing_objects,
        _DELETES: rule.version_deletes,
        _KMS_OBJECTS: bool(rule.kms_key_id),
    }
    return [name for name, shown in is_shown.items() if shown]


def _printed_filter(rule: ReplicationRule, written: list[str]) -> str:
    if "Filter" not in written:
        return element("Prefix", rule.prefix)
    printed = print_filter(rule.prefix, rule.tags)
    if "And" in written and not printed.startswith("<Filter><And>"):
        inside = printed.removeprefix("<Filter>").removesuffix("</Filter>")
        return f"<Filter><And>{inside}</And></Filter>"
    return printed


def _printed_threshold(name: str, inner: str, is_enabled: bool | None, minutes: int | None) -> str:
    return group(name, _status(is_enabled), group(inner, element("Minutes", minutes)))


def _status(is_enabled: bool | None) -> str:
    if is_enabled is None:
        return ""
    return element("Status", "Enabled" if is_enabled else "Disabled")
