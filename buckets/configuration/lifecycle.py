"""Lifecycle rules, and the limit on the versions that a bucket keeps of each key."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from datetime import UTC, date, datetime, timedelta
from itertools import pairwise
from typing import Any, Self
from uuid import uuid4

from buckets.configuration.document import Document, is_xml_text
from buckets.configuration.tags import tag_dict
from objstore_core.base.errors import InvalidArgument, InvalidRequest
from objstore_core.base.names import MAX_KEY_BYTES

MAX_RULES = 1000
MAX_DAYS = 365_000
MAX_NEWER_VERSIONS = 100
MAX_VERSIONS = 1000
MAX_TAGS = 10
# S3's choices of a minimum size for transitions, each with the classes that it exempts.
TRANSITION_MINIMUMS = {
    "all_storage_classes_128K": (),
    "varies_by_storage_class": ("GLACIER", "DEEP_ARCHIVE"),
}
_TRANSITION_MINIMUM_BYTES = 128 << 10
# Stored in `has_filter_element`: earlier releases refuse an unknown field, but read this as true.
_STORED_AND = "And"


@dataclass(frozen=True, kw_only=True)
class Transition:
    """A move to another storage class, at an age in days or from a date on."""

    storage_class: str
    days: int | None = None
    on_date: date | None = None
    # Of noncurrent versions: how many of the newest stay where they are.
    keep_newer: int | None = None

    def __post_init__(self) -> None:
        if (self.days is None) == (self.on_date is None):
            raise InvalidArgument("A transition needs either days or a date.")
        _check_range("The days of a transition", self.days, 0, MAX_DAYS)
        _check_range("The number of newer versions", self.keep_newer, 1, MAX_NEWER_VERSIONS)

    @property
    def when(self) -> int:
        return _when(self.days, self.on_date)


@dataclass(frozen=True, kw_only=True)
class LifecycleRule:
    """A filter, whose parts must all match, and one or more actions."""

    id: str = ""
    enabled: bool = True
    prefix: str | None = None
    tags: dict[str, str] = field(default_factory=dict)
    size_greater_than: int | None = None
    size_less_than: int | None = None
    # S3 returns a rule in the form it was given: with <Filter>, or with the older bare <Prefix>.
    has_filter_element: bool = True
    # Whether the filter was given inside <And>, which it may be even if it has a single part.
    has_and_element: bool = False

    expiration_days: int | None = None
    expiration_date: date | None = None
    expire_delete_markers: bool | None = None
    noncurrent_days: int | None = None
    noncurrent_keep_newer: int | None = None
    abort_uploads_days: int | None = None
    transitions: Sequence[Transition] = ()
    noncurrent_transitions: Sequence[Transition] = ()
    transition_minimum: str | None = None

    def __post_init__(self) -> None:
        object.__setattr__(self, "id", self.id or uuid4().hex)
        if len(self.id) > 255 or not is_xml_text(self.id):
            raise InvalidArgument("A rule's id has at most 255 characters, and no control codes.")
        if self.transition_minimum not in (None, *TRANSITION_MINIMUMS):
            choices = " or ".join(TRANSITION_MINIMUMS)
            raise InvalidArgument(f"The minimum size for transitions is {choices}.")
        self._check_filter()
        self._check_actions()
        _check_order(self.transitions, self.expiration_days, self.expiration_date)
        _check_order(self.noncurrent_transitions, self.noncurrent_days, None)

    @property
    def filters_by_prefix_only(self) -> bool:
        return not self.tags and self.size_greater_than is None and self.size_less_than is None

    def matches(self, key: str, size: int, tags: Mapping[str, str]) -> bool:
        return (
            self.enabled
            and key.startswith(self.prefix or "")
            and self.tags.items() <= tags.items()
            and (self.size_greater_than is None or size > self.size_greater_than)
            and (self.size_less_than is None or size < self.size_less_than)
        )

    def smallest_to_move(self, storage_class: str) -> int:
        """As in S3, a size filter takes the place of the minimum."""
        is_filtered = self.size_greater_than is not None or self.size_less_than is not None
        if self.transition_minimum is None or is_filtered:
            return 0
        is_exempt = storage_class in TRANSITION_MINIMUMS[self.transition_minimum]
        return 0 if is_exempt else _TRANSITION_MINIMUM_BYTES

    def _check_filter(self) -> None:
        if self.prefix and not (
            is_xml_text(self.prefix) and len(self.prefix.encode()) <= MAX_KEY_BYTES
        ):
            raise InvalidArgument(
                f"A prefix has at most {MAX_KEY_BYTES} bytes, and no control codes."
            )
        _check_range("The number of tags", len(tag_dict(self.tags.items())), 0, MAX_TAGS)
        _check_range("The lower size limit", self.size_greater_than, 0, 2**62)
        _check_range(
            "The upper size limit", self.size_less_than, (self.size_greater_than or 0) + 1, 2**62
        )

    def _check_actions(self) -> None:
        _check_range("The expiration days", self.expiration_days, 1, MAX_DAYS)
        _check_range("The noncurrent days", self.noncurrent_days, 1, MAX_DAYS)
        _check_range(
            "The number of newer versions", self.noncurrent_keep_newer, 1, MAX_NEWER_VERSIONS
        )
        _check_range("The days before aborting uploads", self.abort_uploads_days, 1, MAX_DAYS)
        expirations = (self.expiration_days, self.expiration_date, self.expire_delete_markers)
        others = (
            self.noncurrent_days,
            self.noncurrent_keep_newer,
            self.abort_uploads_days,
            self.transitions,
            self.noncurrent_transitions,
        )
        if not any(expirations + others) and self.expire_delete_markers is None:
            raise InvalidRequest(f"The rule {self.id} needs at least one action.")
        if sum(map(bool, expirations)) > 1:
            raise InvalidRequest("A rule expires by days, by date or delete markers: choose one.")
        if (
            self.expire_delete_markers or self.abort_uploads_days
        ) and not self.filters_by_prefix_only:
            raise InvalidRequest("Delete markers and uploads cannot be filtered by tags or size.")
        if any(one.on_date for one in self.noncurrent_transitions) or any(
            one.keep_newer for one in self.transitions
        ):
            raise InvalidRequest(
                "Only current versions move by date, and only noncurrent ones by count."
            )


@dataclass(frozen=True)
class LifecycleConfiguration(Document):
    KIND = "lifecycle"

    rules: Sequence[LifecycleRule]

    def __post_init__(self) -> None:
        _check_range("The number of rules", len(self.rules), 1, MAX_RULES)
        if len({rule.id for rule in self.rules}) < len(self.rules):
            raise InvalidArgument("Rule ids must be unique.")

    def expiry(
        self, key: str, size: int, tags: Mapping[str, str], written: datetime
    ) -> tuple[date, str] | None:
        """The day at whose start (UTC) a current object expires, and the id of the rule."""
        next_day = written.astimezone(UTC).date() + timedelta(days=1)
        return min(
            (
                (
                    rule.expiration_date or next_day + timedelta(days=rule.expiration_days or 0),
                    rule.id,
                )
                for rule in self.rules
                if (rule.expiration_days or rule.expiration_date) and rule.matches(key, size, tags)
            ),
            default=None,
        )

    def upload_abort(self, key: str, initiated: datetime) -> tuple[date, str] | None:
        """The day at whose start (UTC) an incomplete upload is aborted, and the id of the rule."""
        next_day = initiated.astimezone(UTC).date() + timedelta(days=1)
        return min(
            (
                (next_day + timedelta(days=rule.abort_uploads_days), rule.id)
                for rule in self.rules
                if rule.abort_uploads_days and rule.matches(key, 0, {})
            ),
            default=None,
        )

    def dumps(self) -> str:
        rules = [asdict(rule) for rule in self.rules]
        for rule in rules:
            if rule.pop("has_and_element"):
                rule["has_filter_element"] = _STORED_AND
        return json.dumps(rules, default=date.isoformat)

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        rules = json.loads(text)
        for rule in rules:
            if rule.get("has_filter_element") == _STORED_AND:
                rule.update(has_filter_element=True, has_and_element=True)
            for name in ("transitions", "noncurrent_transitions"):
                rule[name] = [Transition(**_with_date(one, "on_date")) for one in rule[name]]
        return cls([LifecycleRule(**_with_date(rule, "expiration_date")) for rule in rules])


@dataclass(frozen=True, kw_only=True)
class VersionRetention(Document):
    """A noncurrent version expires once it is past both limits. The count includes the current
    one."""

    KIND = "version_retention"

    max_versions: int | None = None
    retention_days: int | None = None

    def __post_init__(self) -> None:
        if self.max_versions is None and self.retention_days is None:
            raise InvalidArgument("Give max_versions, retention_days or both.")
        _check_range("max_versions", self.max_versions, 1, MAX_VERSIONS)
        _check_range("retention_days", self.retention_days, 1, MAX_DAYS)

    def dumps(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls(**json.loads(text))


def _with_date(values: dict[str, Any], name: str) -> dict[str, Any]:
    return values | {name: values[name] and date.fromisoformat(values[name])}


def _when(days: int | None, on_date: date | None) -> int:
    return on_date.toordinal() if on_date else days or 0


def _check_range(what: str, value: int | None, least: int, most: int) -> None:
    if value is not None and not least <= value <= most:
        raise InvalidArgument(f"{what} must be between {least} and {most}.")


def _check_order(transitions: Sequence[Transition], days: int | None, on_date: date | None) -> None:
    """`days` and `on_date` are those of the expiration that follows the transitions."""
    by_date = {one.on_date is not None for one in transitions}
    times = sorted(one.when for one in transitions)
    if days or on_date:
        by_date.add(on_date is not None)
        times.append(_when(days, on_date))
    if len(by_date) > 1:
        raise InvalidRequest("A rule cannot mix days and dates.")
    if any(first >= second for first, second in pairwise(times)):
        raise InvalidArgument(
            "A rule's transitions need distinct times, all before its expiration."
        )
    if len({one.storage_class for one in transitions}) < len(transitions):
        raise InvalidRequest("A rule's transitions need distinct storage classes.")
