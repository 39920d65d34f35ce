"""Lifecycle rules as XML."""

import re
from datetime import date
from typing import Any

from buckets.configuration.lifecycle import LifecycleConfiguration, LifecycleRule, Transition
from buckets.configuration.tags import tag_dict
from core.errors import InvalidArgument, MalformedXML
from s3.shapes import xml
from s3.shapes.xml import Node, element

_FILTERS = ("Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan")
_MIDNIGHT = re.compile(r"([0-9]{4}-[0-9]{2}-[0-9]{2})(T00:00:00(\.0+)?(Z|\+00:?00)?)?")
_NONCURRENT_TRANSITION = "NoncurrentVersionTransition"
_NONCURRENT_EXPIRATION = "NoncurrentVersionExpiration"
_ABORT = "AbortIncompleteMultipartUpload"
_NEWER = "NewerNoncurrentVersions"
_MARKERS = "ExpiredObjectDeleteMarker"


def parse_lifecycle(body: bytes) -> LifecycleConfiguration:
    node = xml.parse(body, "LifecycleConfiguration", "BucketLifecycleConfiguration")
    node.only("Rule")
    if not node.children:
        raise MalformedXML("<LifecycleConfiguration> needs a <Rule> element.")
    return LifecycleConfiguration([_parsed_rule(rule) for rule in node.children])


def _parsed_rule(node: Node) -> LifecycleRule:
    node.only(
        "ID",
        "Status",
        "Prefix",
        "Filter",
        "Expiration",
        "Transition",
        _NONCURRENT_EXPIRATION,
        _NONCURRENT_TRANSITION,
        _ABORT,
    )
    status = node.required("Status").strip()
    if status not in ("Enabled", "Disabled"):
        raise MalformedXML("<Status> must be Enabled or Disabled.")
    expiration = _section(node, "Expiration", "Days", "Date", _MARKERS)
    noncurrent = _section(node, _NONCURRENT_EXPIRATION, "NoncurrentDays", _NEWER)
    return LifecycleRule(
        id=node.value("ID") or "",
        enabled=status == "Enabled",
        expiration_days=_number(expiration, "Days"),
        expiration_date=_date(expiration),
        expire_delete_markers=_boolean(expiration, _MARKERS),
        noncurrent_days=_number(noncurrent, "NoncurrentDays"),
        noncurrent_keep_newer=_number(noncurrent, _NEWER),
        abort_uploads_days=_number(
            _section(node, _ABORT, "DaysAfterInitiation"), "DaysAfterInitiation"
        ),
        transitions=[_parsed_transition(one, "Days") for one in node.all("Transition")],
        noncurrent_transitions=[
            _parsed_transition(one, "NoncurrentDays") for one in node.all(_NONCURRENT_TRANSITION)
        ],
        **_parsed_filter(node),
    )


def _parsed_filter(rule: Node) -> dict[str, Any]:
    if rule.child("Prefix") is not None:
        if rule.child("Filter") is not None:
            raise MalformedXML("A <Rule> has either a <Prefix> or a <Filter>.")
        return {"prefix": rule.value("Prefix"), "has_filter_element": False}
    outer = _section(rule, "Filter", "And", *_FILTERS)
    parts = Node("Filter", {})
    parts.children = outer.children + _section(outer, "And", *_FILTERS).children
    return {
        "prefix": parts.value("Prefix"),
        "tags": tag_dict(
            (tag.required("Key"), tag.value("Value") or "") for tag in parts.all("Tag")
        ),
        "size_greater_than": _number(parts, "ObjectSizeGreaterThan"),
        "size_less_than": _number(parts, "ObjectSizeLessThan"),
    }


def _parsed_transition(node: Node, days: str) -> Transition:
    node.only("StorageClass", days, "Date", _NEWER)
    return Transition(
        storage_class=node.required("StorageClass").strip(),
        days=_number(node, days),
        on_date=_date(node),
        keep_newer=_number(node, _NEWER),
    )


def _section(parent: Node, name: str, *children: str) -> Node:
    """The child element, or an empty one."""
    node = parent.child(name) or Node(name, {})
    node.only(*children)
    if node.text.strip():
        # <Filter>logs/</Filter> must not be read as a filter that matches everything.
        raise MalformedXML(f"<{name}> holds elements, not text.")
    return node


def _number(node: Node, name: str) -> int | None:
    text = node.value(name)
    try:
        return None if text is None else int(text)
    except ValueError:
        raise MalformedXML(f"<{name}> must be a whole number.") from None


def _boolean(node: Node, name: str) -> bool | None:
    text = node.value(name)
    if text is not None and text.strip().lower() not in ("true", "false"):
        raise MalformedXML(f"<{name}> must be true or false.")
    return None if text is None else text.strip().lower() == "true"


def _date(node: Node) -> date | None:
    text = node.value("Date")
    if text is None:
        return None
    match = _MIDNIGHT.fullmatch(text.strip())
    try:
        return date.fromisoformat(match[1] if match else "")
    except ValueError:
        raise InvalidArgument("<Date> must be midnight UTC, as in 2030-01-31T00:00:00Z.") from None


def lifecycle_result(lifecycle: LifecycleConfiguration) -> bytes:
    return xml.document("LifecycleConfiguration", map(_printed_rule, lifecycle.rules))


def _printed_rule(rule: LifecycleRule) -> str:
    return _group(
        "Rule",
        element("ID", rule.id),
        _printed_filter(rule),
        element("Status", "Enabled" if rule.enabled else "Disabled"),
        _group(
            "Expiration",
            element("Days", rule.expiration_days),
            _printed_date(rule.expiration_date),
            element(_MARKERS, rule.expire_delete_markers),
        ),
        _group(
            _NONCURRENT_EXPIRATION,
            element("NoncurrentDays", rule.noncurrent_days),
            element(_NEWER, rule.noncurrent_keep_newer),
        ),
        _group(_ABORT, element("DaysAfterInitiation", rule.abort_uploads_days)),
        *(_printed_transition("Transition", "Days", one) for one in rule.transitions),
        *(
            _printed_transition(_NONCURRENT_TRANSITION, "NoncurrentDays", one)
            for one in rule.noncurrent_transitions
        ),
    )


def _printed_filter(rule: LifecycleRule) -> str:
    if not rule.has_filter_element:
        return element("Prefix", rule.prefix)
    parts = [
        element("Prefix", rule.prefix),
        *(_group("Tag", element("Key", k), element("Value", v)) for k, v in rule.tags.items()),
        element("ObjectSizeGreaterThan", rule.size_greater_than),
        element("ObjectSizeLessThan", rule.size_less_than),
    ]
    inside = _group("And", *parts) if sum(map(bool, parts)) > 1 else "".join(parts)
    return f"<Filter>{inside}</Filter>"


def _printed_transition(name: str, days: str, transition: Transition) -> str:
    return _group(
        name,
        element(days, transition.days),
        _printed_date(transition.on_date),
        element(_NEWER, transition.keep_newer),
        element("StorageClass", transition.storage_class),
    )


def _printed_date(day: date | None) -> str:
    return "" if day is None else element("Date", f"{day}T00:00:00.000Z")


def _group(name: str, *children: str) -> str:
    return f"<{name}>{''.join(children)}</{name}>" if any(children) else ""
