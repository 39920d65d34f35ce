"""Which versions of a bucket are replicated to which destinations."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Self
from uuid import uuid4

from buckets.configuration.document import Document, is_xml_text
from buckets.configuration.tags import tag_dict
from objstore_core.base.errors import InvalidArgument, InvalidRequest
from objstore_core.base.names import is_bucket_name
from objstore_core.tenants.delegation import Delegation

PENDING, COMPLETED, FAILED, REPLICA = "PENDING", "COMPLETED", "FAILED", "REPLICA"
MAX_RULES = 1000
MAX_DESTINATIONS = 20
REMOTE_NAME = r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}"

# The only threshold that S3 accepts for replication time and its metrics.
THRESHOLD_MINUTES = 15

# Earlier releases fail on a rule with fields that they do not know, so these are stored beside it.
_OPTIONS = (
    "replica_modifications",
    "owner_override",
    "account",
    "metrics",
    "metrics_minutes",
    "replication_time",
    "replication_time_minutes",
    "xml_elements",
)
_KEY_ID = re.compile(r"[!-~]{1,2048}")
_ARN = re.compile(rf"arn:(?:aws:s3:|objstore:s3:({REMOTE_NAME}))::(.+)")


def parse_destination(arn: str) -> tuple[str | None, str]:
    """The remote's name, or None for this deployment, and the bucket's name."""
    match = _ARN.fullmatch(arn)
    if match is None or not is_bucket_name(match[2]):
        raise InvalidArgument(
            "A destination is arn:objstore:s3:REMOTE::BUCKET or arn:aws:s3:::BUCKET."
        )
    return match[1], match[2]


@dataclass(frozen=True, kw_only=True)
class ReplicationRule:
    destination: str
    id: str = ""
    enabled: bool = True
    priority: int | None = None
    prefix: str | None = None
    tags: dict[str, str] = field(default_factory=dict)
    storage_class: str | None = None
    kms_key_id: str | None = None  # at the destination, for replicas of SSE-KMS objects
    delete_markers: bool = False
    version_deletes: bool = False
    existing_objects: bool = False
    # S3 returns a rule in the form it was given: with <Filter>, or with the older bare <Prefix>.
    has_filter_element: bool = True
    # Whether changes of a replica's tags, ACL and lock are sent. They are unless this is False.
    replica_modifications: bool | None = None
    # Replicas get no ACL, so that only the destination's tenant has access.
    owner_override: bool = False
    account: str | None = None  # of the destination's tenant
    # These four are only stored: lag is always measured, and every change is sent at once.
    metrics: bool | None = None
    metrics_minutes: int | None = None
    replication_time: bool | None = None
    replication_time_minutes: int | None = None
    # The optional XML elements that the rule was written with; None if it did not come as XML.
    xml_elements: list[str] | None = None

    def __post_init__(self) -> None:
        object.__setattr__(self, "id", self.id or uuid4().hex)
        parse_destination(self.destination)
        _check_text("A rule's id", self.id, 255)
        _check_text("A prefix", self.prefix or "", 1024)
        if self.kms_key_id is not None and not _KEY_ID.fullmatch(self.kms_key_id):
            raise InvalidArgument("A KMS key id has 1 to 2048 ASCII characters, and no spaces.")
        if len(tag_dict(self.tags.items())) > 10:
            raise InvalidArgument("A rule has at most 10 tags.")
        if not 0 <= (self.priority or 0) < 2**31:
            raise InvalidArgument("A priority is between 0 and 2147483647.")
        if self.tags and (self.delete_markers or self.version_deletes):
            raise InvalidRequest("A rule that filters by tags cannot replicate deletes.")
        if self.account is not None and not re.fullmatch("[0-9]{12}", self.account):
            raise InvalidArgument("The destination's account id has 12 digits.")
        for switch, minutes in (
            (self.metrics, self.metrics_minutes),
            (self.replication_time, self.replication_time_minutes),
        ):
            if minutes is not None and (switch is None or minutes != THRESHOLD_MINUTES):
                raise InvalidArgument(
                    f"A threshold is {THRESHOLD_MINUTES} minutes, and comes with its status."
                )


@dataclass(frozen=True)
class ReplicationConfiguration(Document):
    """Save it with `objstore_features.replication.configuration.rules.put`, which checks the
    destinations and sets `run_as`.
    """

    KIND = "replication"

    rules: Sequence[ReplicationRule]
    role: str = ""
    # None for the rules of an earlier release, which run as the bucket's tenant.
    run_as: Delegation | None = None

    def __post_init__(self) -> None:
        _check_text("The role", self.role, 2048)
        if not 1 <= len(self.rules) <= MAX_RULES or len(self.destinations) > MAX_DESTINATIONS:
            raise InvalidArgument(
                f"Give 1 to {MAX_RULES} rules, with at most {MAX_DESTINATIONS} destinations."
            )
        if len({rule.id for rule in self.rules}) < len(self.rules):
            raise InvalidArgument("Rule ids must be unique.")

    @property
    def destinations(self) -> set[str]:
        return {rule.destination for rule in self.rules}

    def matching(self, key: str, tags: Mapping[str, str]) -> dict[str, ReplicationRule]:
        """For each destination, the matching rule of the highest priority; the first of equals."""
        found: dict[str, ReplicationRule] = {}
        for rule in self.rules:
            if (
                rule.enabled
                and key.startswith(rule.prefix or "")
                and rule.tags.items() <= tags.items()
            ):
                best = found.setdefault(rule.destination, rule)
                if (rule.priority or 0) > (best.priority or 0):
                    found[rule.destination] = rule
        return found

    def closest(
        self, destination: str, key: str, tags: Mapping[str, str]
    ) -> ReplicationRule | None:
        """The rule whose settings a queued version gets, even if it no longer matches."""
        return max(
            (
                r
                for r in self.rules
                if r.destination == destination and key.startswith(r.prefix or "")
            ),
            key=lambda rule: (rule.tags.items() <= tags.items(), rule.enabled, rule.priority or 0),
            default=None,
        )

    def backfill_since(self, before: ReplicationConfiguration | None) -> set[str]:
        """The destinations that these rules may send existing objects to, and `before` did not."""
        wanted = {rule.destination for rule in self.rules if rule.enabled and rule.existing_objects}
        return wanted & self.rescoped_since(before)

    def rescoped_since(self, before: ReplicationConfiguration | None) -> set[str]:
        """The destinations for which these rules may select other objects than `before` did."""
        return {
            one
            for one in self.destinations
            if before is None or before._scope(one) != self._scope(one)
        }

    def _scope(self, destination: str) -> list[object]:
        """All that decides which existing objects a destination gets."""
        rules = [rule for rule in self.rules if rule.enabled and rule.destination == destination]
        rules.sort(key=lambda rule: -(rule.priority or 0))
        return [(r.prefix or "", r.tags, r.delete_markers, r.existing_objects) for r in rules]

    def dumps(self) -> str:
        stored = asdict(self)
        stored["rule_options"] = {
            rule["id"]: {name: value for name in _OPTIONS if (value := rule.pop(name)) is not None}
            for rule in stored["rules"]
        }
        return json.dumps(stored)

    @classmethod
    def loads(cls, text: str, bucket: str = "") -> Self:
        stored = json.loads(text)
        options, run_as = stored.get("rule_options", {}), stored.get("run_as")
        rules = [ReplicationRule(**rule, **options.get(rule["id"], {})) for rule in stored["rules"]]
        return cls(rules, stored["role"], None if run_as is None else Delegation(**run_as))


def _check_text(what: str, text: str, length: int) -> None:
    if len(text) > length or not is_xml_text(text):
        raise InvalidArgument(f"{what} has at most {length} characters, and no control codes.")
