"""The tags of a bucket, and the rules that the tags of objects share with them."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Self

from buckets.configuration.document import Document, is_xml_text
from objstore_core.base.errors import BadRequest, InvalidTag

MAX_BUCKET_TAGS = 50
MAX_KEY_LENGTH = 128
MAX_VALUE_LENGTH = 256


@dataclass(frozen=True)
class BucketTags(Document):
    KIND = "tagging"

    tags: dict[str, str]

    def __post_init__(self) -> None:
        if len(self.tags) > MAX_BUCKET_TAGS:
            raise BadRequest(f"Bucket tag count cannot be greater than {MAX_BUCKET_TAGS}.")
        tag_dict(self.tags.items())

    def dumps(self) -> str:
        return json.dumps(self.tags, sort_keys=True)

    @classmethod
    def loads(cls, text: str, bucket: str) -> Self:
        return cls(json.loads(text))


def tag_dict(pairs: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Collect tags; `InvalidTag` for a bad key or value, or a repeated key."""
    tags: dict[str, str] = {}
    for key, value in pairs:
        if not (is_xml_text(key) and is_xml_text(value)):
            raise InvalidTag("A tag cannot hold control characters.")
        if not 1 <= len(key) <= MAX_KEY_LENGTH:
            raise InvalidTag(f"A tag key must have 1 to {MAX_KEY_LENGTH} characters.", tag_key=key)
        if len(value) > MAX_VALUE_LENGTH:
            raise InvalidTag(f"A tag value has at most {MAX_VALUE_LENGTH} characters.", tag_key=key)
        if key.lower().startswith("aws:"):
            raise InvalidTag("System tags cannot be added/updated by requester.", tag_key=key)
        if key in tags:
            raise InvalidTag("Cannot provide multiple Tags with the same key.", tag_key=key)
        tags[key] = value
    return tags
