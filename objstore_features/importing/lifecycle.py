"""Converting a source's lifecycle rules, so that none of them deletes more here than there."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from typing import Any

from buckets.configuration.lifecycle import LifecycleConfiguration, LifecycleRule, Transition
from buckets.values import BucketView
from objstore_core.base.errors import InvalidArgument, StoreError

Json = dict[str, Any]

# MinIO's additional actions. Any other unknown element might narrow its rule.
_EXTRA_ACTIONS = frozenset(
    {"Expiration/ExpiredObjectAllVersions", "DelMarkerExpiration", "AllVersionsExpiration"}
)


def convert(
    given: Json, unknown: list[str], bucket: BucketView, report: Callable[[str], None]
) -> LifecycleConfiguration | None:
    """The rules that can be carried. `unknown` has paths such as `Rule[0]/Filter/Size`."""
    rules = []
    for number, rule in enumerate(given.get("Rules", ())):
        name, start = rule.get("ID") or f"rule-{number + 1}", f"Rule[{number}]/"
        elements = [path.removeprefix(start) for path in unknown if path.startswith(start)]
        try:
            if others := sorted(set(elements) - _EXTRA_ACTIONS):
                raise InvalidArgument(f"It has {', '.join(others)}, which is not supported.")
            converted = _rule(name, rule, bucket, elements)
        except StoreError as error:
            unsupported = "".join(f" {one} is not supported." for one in elements)
            report(f"The rule {name} was left out. {error.message}{unsupported}")
            continue
        for element in elements:
            report(f"The rule {name} was carried without {element}, which is not supported here.")
        minimum = given.get("TransitionDefaultMinimumObjectSize")
        rules.append(replace(converted, transition_minimum=minimum))
    return LifecycleConfiguration(rules) if rules else None


def _rule(name: str, rule: Json, bucket: BucketView, dropped: list[str]) -> LifecycleRule:
    """Adds the elements that it leaves out to `dropped`."""
    filters = _filters(rule)
    current, noncurrent = rule.get("Expiration", {}), rule.get("NoncurrentVersionExpiration", {})
    markers = current.get("ExpiredObjectDeleteMarker")
    is_filtered = any(value for part, value in filters.items() if part != "prefix")
    if markers and (is_filtered or "Days" in current or "Date" in current):
        dropped.append("ExpiredObjectDeleteMarker beside days, a date, tags or sizes")
        markers = None

    def transitions(element: str) -> list[Transition]:
        kept = []
        for one in rule.get(element, ()):
            if one.get("StorageClass") in bucket.storage_classes:
                kept.append(_transition(one))
            else:
                dropped.append(f"its transition to the tier {one.get('StorageClass')}")
        return kept

    converted = LifecycleRule(
        id=name,
        enabled=rule.get("Status") == "Enabled",
        **filters,
        expiration_days=current.get("Days"),
        expiration_date=_day(current.get("Date")),
        expire_delete_markers=markers,
        noncurrent_days=noncurrent.get("NoncurrentDays"),
        noncurrent_keep_newer=noncurrent.get("NewerNoncurrentVersions"),
        abort_uploads_days=rule.get("AbortIncompleteMultipartUpload", {}).get(
            "DaysAfterInitiation"
        ),
        transitions=transitions("Transitions"),
        noncurrent_transitions=transitions("NoncurrentVersionTransitions"),
    )
    bucket.configuration.check(LifecycleConfiguration([converted]))
    return converted


def _filters(rule: Json) -> Json:
    """All conditions of a rule, wherever they stand. Losing one would widen the rule."""
    outer = rule.get("Filter", {})
    places = (rule, outer, outer.get("And", {}))

    def single(element: str) -> Any:
        values = {place[element] for place in places if place.get(element) not in (None, "")}
        if len(values) > 1:
            raise InvalidArgument(f"It has more than one {element}.")
        return next(iter(values), None)

    listed = [*([outer["Tag"]] if "Tag" in outer else ()), *places[2].get("Tags", ())]
    tags = {tag.get("Key", ""): tag.get("Value", "") for tag in listed}
    if len(tags) < len(listed):
        raise InvalidArgument("It names a tag twice.")
    return {
        "prefix": single("Prefix"),
        "tags": tags,
        "size_greater_than": single("ObjectSizeGreaterThan"),
        "size_less_than": single("ObjectSizeLessThan"),
    }


def _transition(given: Json) -> Transition:
    return Transition(
        storage_class=given["StorageClass"],
        days=given.get("Days", given.get("NoncurrentDays")),
        on_date=_day(given.get("Date")),
        keep_newer=given.get("NewerNoncurrentVersions"),
    )


def _day(moment: datetime | None) -> date | None:
    """The first day that begins at or after the moment, so that nothing expires sooner."""
    if moment is None:
        return None
    return (moment.astimezone(UTC) + timedelta(days=1, microseconds=-1)).date()
