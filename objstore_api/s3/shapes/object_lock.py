"""Object lock as XML: a bucket's configuration, a retention and a legal hold."""

from buckets.configuration.object_lock import MODES, DefaultRetention
from objects.values.lock_state import (
    HOLD_STATUS,
    UNLOCKED,
    Lock,
    format_date,
    future_date,
    parse_date,
)
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.rules import group, number, section
from objstore_api.s3.shapes.xml import Node, element
from objstore_core.base.errors import MalformedXML


def parse_configuration(body: bytes) -> DefaultRetention | None:
    root = xml.parse(body, "ObjectLockConfiguration")
    root.only("ObjectLockEnabled", "Rule")
    if root.required("ObjectLockEnabled").strip() != "Enabled":
        raise MalformedXML("<ObjectLockEnabled> must be Enabled; object lock cannot be turned off.")
    if root.child("Rule") is None:
        return None
    rule = section(root, "Rule", "DefaultRetention")
    default = section(rule, "DefaultRetention", "Mode", "Days", "Years")
    days, years = number(default, "Days"), number(default, "Years")
    if (days is None) == (years is None):
        raise MalformedXML("<DefaultRetention> needs either <Days> or <Years>.")
    return DefaultRetention(_mode(default), days, years)


def configuration_result(default: DefaultRetention | None) -> bytes:
    rule = ""
    if default is not None:
        period = element("Days", default.days) + element("Years", default.years)
        rule = group("Rule", group("DefaultRetention", element("Mode", default.mode), period))
    return xml.document("ObjectLockConfiguration", element("ObjectLockEnabled", "Enabled") + rule)


def parse_retention(body: bytes) -> Lock:
    """An empty document removes the retention."""
    root = xml.parse(body, "Retention", "ObjectLockRetention")
    root.only("Mode", "RetainUntilDate")
    if not root.children and not root.text.strip():
        return UNLOCKED
    mode, until = _mode(root), parse_date(root.required("RetainUntilDate"))
    if until is None:
        raise MalformedXML("<RetainUntilDate> must be in ISO 8601 format.")
    return Lock(mode, future_date(until))


def retention_result(lock: Lock) -> bytes:
    until = None if lock.until is None else format_date(lock.until)
    return xml.document("Retention", element("Mode", lock.mode) + element("RetainUntilDate", until))


def parse_legal_hold(body: bytes) -> bool:
    root = xml.parse(body, "LegalHold", "ObjectLockLegalHold")
    root.only("Status")
    status = root.required("Status").strip()
    if status not in HOLD_STATUS:
        raise MalformedXML("<Status> must be ON or OFF.")
    return HOLD_STATUS[status]


def legal_hold_result(on: bool) -> bytes:
    return xml.document("LegalHold", element("Status", "ON" if on else "OFF"))


def _mode(node: Node) -> str:
    mode = node.required("Mode").strip()
    if mode not in MODES:
        raise MalformedXML(f"<Mode> must be {' or '.join(MODES)}.")
    return mode
