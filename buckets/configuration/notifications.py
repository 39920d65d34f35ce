"""Which events of a bucket are sent to which targets."""

from __future__ import annotations

import json
import re
from collections.abc import Container, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Self
from urllib.parse import unquote_plus
from uuid import uuid4

from buckets.configuration.document import Document, is_xml_text
from objstore_core.base.errors import InvalidArgument, OperationNotImplemented

MAX_RULES = 100
BROKER_KINDS = ("kafka", "amqp", "nats", "mqtt")
EVENTS = (
    "s3:ObjectCreated:Put",
    "s3:ObjectCreated:Post",
    "s3:ObjectCreated:Copy",
    "s3:ObjectCreated:CompleteMultipartUpload",
    "s3:ObjectRemoved:Delete",
    "s3:ObjectRemoved:DeleteMarkerCreated",
    "s3:LifecycleExpiration:Delete",
    "s3:LifecycleExpiration:DeleteMarkerCreated",
    "s3:LifecycleTransition",
    "s3:IntelligentTiering",
    "s3:ObjectRestore:Post",
    "s3:ObjectRestore:Completed",
    "s3:ObjectRestore:Delete",
    "s3:ObjectTagging:Put",
    "s3:ObjectTagging:Delete",
    "s3:ObjectAcl:Put",
)
READ_EVENTS = (
    "s3:ObjectAccessed:Get",
    "s3:ObjectAccessed:Head",
    "s3:ObjectAccessed:Attributes",
    "s3:ObjectAccessed:GetRetention",
    "s3:ObjectAccessed:GetLegalHold",
)
# MinIO's names for changes that S3 names differently, or not at all.
MINIO_EVENTS = (
    "s3:ObjectCreated:PutTagging",
    "s3:ObjectCreated:DeleteTagging",
    "s3:ObjectCreated:PutRetention",
    "s3:ObjectCreated:PutLegalHold",
    "s3:ObjectTransition:Complete",
)
_ALL = (*EVENTS, *READ_EVENTS, *MINIO_EVENTS)
PATTERNS = sorted(
    {*_ALL, *(f"{event.rpartition(':')[0]}:*" for event in _ALL if event.count(":") > 1)}
)
_NOT_SENT = ("s3:Replication:", "s3:Scanner:", "s3:ObjectTransition:Failed")

_ARN = re.compile(
    r"arn:(aws|objstore):(sqs|sns|lambda):[\w-]{0,64}:\d{0,12}:(function:)?[\w.-]{1,64}", re.ASCII
)
_MINIO_ARN = re.compile(r"arn:minio:sqs:[\w-]{0,64}:([\w.-]{1,64}):[a-z]{1,32}", re.ASCII)


def check_events(events: Sequence[str]) -> None:
    """Refuse a list of event names and patterns unless all of them can be sent."""
    for event in events:
        if event.startswith(_NOT_SENT):
            raise OperationNotImplemented(f"The event {event:.64} is not implemented.")
    if not 1 <= len(events) <= len(PATTERNS) or not set(events).issubset(PATTERNS):
        raise InvalidArgument(f"A rule needs one or more of these events: {', '.join(PATTERNS)}.")


def is_selected(event: str, patterns: Container[str]) -> bool:
    return event in patterns or f"{event.rpartition(':')[0]}:*" in patterns


def target_arn(name: str) -> str:
    return f"arn:objstore:sqs:::{name}"


@dataclass(frozen=True, kw_only=True)
class NotificationRule:
    """The last part of `arn` names a registered target. In MinIO's form, a type follows it."""

    arn: str
    events: Sequence[str]
    id: str = ""
    prefix: str = ""
    suffix: str = ""
    # Queue, Topic or CloudFunction: they act alike, but S3 returns the one that was given.
    element: str = "Queue"

    def __post_init__(self) -> None:
        object.__setattr__(self, "id", self.id or uuid4().hex)
        if not (_ARN.fullmatch(self.arn) or _MINIO_ARN.fullmatch(self.arn)):
            raise InvalidArgument(f"A target's ARN is {target_arn('NAME')}.")
        check_events(self.events)
        for text in (self.id, self.prefix, self.suffix):
            if len(text) > 1024 or not is_xml_text(text):
                raise InvalidArgument(
                    "An id or filter has at most 1024 characters, and no control codes."
                )

    @property
    def target(self) -> str:
        of_minio = _MINIO_ARN.fullmatch(self.arn)
        return of_minio[1] if of_minio else self.arn.rpartition(":")[2]

    @property
    def broker_kind(self) -> str | None:
        """The kind of broker that an ARN in MinIO's form ends with."""
        kind = self.arn.rpartition(":")[2]
        return kind if kind in BROKER_KINDS and _MINIO_ARN.fullmatch(self.arn) else None

    def qualified(self) -> Self:
        """The rule with the target NAME.KIND, if its ARN ends with a broker's NAME:KIND.

        In MinIO, targets of different kinds may share a name, such as PRIMARY.
        """
        start, _, kind = self.arn.rpartition(":")
        arn = f"{start}.{kind}:{kind}"
        return replace(self, arn=arn) if self.broker_kind and _MINIO_ARN.fullmatch(arn) else self

    @property
    def public_arn(self) -> str:
        """The ARN as it was before `qualified`. Clients find their rules by it."""
        if kind := self.broker_kind:
            return re.sub(rf"\.{kind}:{kind}$", f":{kind}", self.arn)
        return self.arn

    def matches(self, event: str, key: str) -> bool:
        return (
            is_selected(event, self.events)
            and key.startswith(_spellings(self.prefix))
            and key.endswith(_spellings(self.suffix))
        )


def _spellings(text: str) -> tuple[str, str]:
    """S3 reads a filter as URL-encoded. Rules that were written for the plain key work too."""
    # Invalid UTF-8 becomes lone surrogates, which no key has.
    return text, unquote_plus(text, errors="surrogateescape")


@dataclass(frozen=True)
class Notifications(Document):
    """Save it with `objstore_features.events.targets.configure`, which checks and completes it."""

    KIND = "notification"

    rules: Sequence[NotificationRule]
    # The bucket's name and its owner's canonical id, for events that outlive the bucket.
    bucket: str = ""
    owner: str = ""

    def __post_init__(self) -> None:
        if len(self.rules) > MAX_RULES:
            raise InvalidArgument(f"A bucket has at most {MAX_RULES} notification rules.")
        if len({rule.id for rule in self.rules}) < len(self.rules):
            raise InvalidArgument("Rule ids must be unique.")

    @property
    def has_read_events(self) -> bool:
        return any(is_selected(event, rule.events) for rule in self.rules for event in READ_EVENTS)

    def dumps(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def loads(cls, text: str, bucket: str = "") -> Self:
        stored = json.loads(text)
        return cls([NotificationRule(**rule) for rule in stored.pop("rules")], **stored)
