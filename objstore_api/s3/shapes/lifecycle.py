"""Lifecycle rules as XML."""

import re
from datetime import date
from typing import Any

from buckets.configuration.lifecycle import LifecycleConfiguration, LifecycleRule, Transition
from objstore_api.s3.shapes import xml
from objstore_api.s3.shapes.rules import (
    SIZE_FILTERS,
    group,
    number,
    parse_filter,
    print_filter,
    section,
)
from objstore_api.s3.shapes.xml import Node, element
from objstore_core.base.errors import InvalidArgument, MalformedXML

_MIDNIGHT = re.compile(r"([0-9]{4}-[0-9]{2}-[0-9]{2})(T00:00:00(\.0+)?(Z|\+00:?00)?)?")
_NONCURRENT_TRANSITION = "NoncurrentVersionTransition"
_NONCURRENT_EXPIRATION = "NoncurrentVersionExpiration"
_ABORT = "AbortIncompleteMultipartUpload"
_NEWER = "NewerNoncurrentVersions"
_MARKERS = "ExpiredObjectDeleteMarker"


def parse_lifecycle(body: bytes, minimum: str | None = None) -> LifecycleConfiguration:
    node = xml.parse(body, "LifecycleConfiguration", "BucketLifecycleConfiguration")
    node.only("Rule")
    if not node.children:
        raise MalformedXML("<LifecycleConfiguration> needs a <Rule> element.")
    return LifecycleConfiguration([_parsed_rule(rule, minimum) for rule in node.children])


def _parsed_rule(node: Node, minimum: str | None) -> LifecycleRule:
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
    expiration = section(node, "Expiration", "Days", "Date", _MARKERS)
    noncurrent = section(node, _NONCURRENT_EXPIRATION, "NoncurrentDays", _NEWER)
    outer = node.child("Filter")
    form: dict[str, Any] = {
        "has_filter_element": outer is not None,
        "has_and_element": outer is not None and outer.child("And") is not None,
    }
    return LifecycleRule(
        id=node.value("ID") or "",
        enabled=status == "Enabled",
        expiration_days=number(expiration, "Days"),
        expiration_date=_date(expiration),
        expire_delete_markers=_boolean(expiration, _MARKERS),
        noncurrent_days=number(noncurrent, "NoncurrentDays"),
        noncurrent_keep_newer=number(noncurrent, _NEWER),
        abort_uploads_days=number(
            section(node, _ABORT, "DaysAfterInitiation"), "DaysAfterInitiation"
        ),
        transitions=[_parsed_transition(one, "Days") for one in node.all("Transition")],
        noncurrent_transitions=[
            _parsed_transition(one, "NoncurrentDays") for one in node.all(_NONCURRENT_TRANSITION)
        ],
        transition_minimum=minimum,
        **parse_filter(node, with_sizes=True) | form,
    )


def _parsed_transition(node: Node, days: str) -> Transition:
    node.only("StorageClass", days, "Date", _NEWER)
    return Transition(
        storage_class=node.required("StorageClass").strip(),
        days=number(node, days),
        on_date=_date(node),
        keep_newer=number(node, _NEWER),
    )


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
    return group(
        "Rule",
        element("ID", rule.id),
        _printed_filter(rule),
        element("Status", "Enabled" if rule.enabled else "Disabled"),
        group(
            "Expiration",
            element("Days", rule.expiration_days),
            _printed_date(rule.expiration_date),
            element(_MARKERS, rule.expire_delete_markers),
        ),
        group(
            _NONCURRENT_EXPIRATION,
            element("NoncurrentDays", rule.noncurrent_days),
            element(_NEWER, rule.noncurrent_keep_newer),
        ),
        group(_ABORT, element("DaysAfterInitiation", rule.abort_uploads_days)),
        *(_printed_transition("Transition", "Days", one) for one in rule.transitions),
        *(
            _printed_transition(_NONCURRENT_TRANSITION, "NoncurrentDays", one)
            for one in rule.noncurrent_transitions
        ),
    )


def _printed_filter(rule: LifecycleRule) -> str:
    if not rule.has_filter_element:
        return element("Prefix", rule.prefix)
    return print_filter(
        rule.prefix,
        rule.tags,
        *(element(name, getattr(rule, field)) for field, name in SIZE_FILTERS.items()),
        in_and=rule.has_and_element,
    )


def _printed_transition(name: str, days: str, transition: Transition) -> str:
    return group(
        name,
        element(days, transition.days),
        _printed_date(transition.on_date),
        element(_NEWER, transition.keep_newer),
        element("StorageClass", transition.storage_class),
    )


def _printed_date(day: date | None) -> str:
    return "" if day is None else element("Date", f"{day}T00:00:00.000Z")
