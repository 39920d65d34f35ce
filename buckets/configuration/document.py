"""What every part of a bucket's configuration provides."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from typing import ClassVar, Self

_NOT_IN_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")


class Document(ABC):
    """An immutable value that is validated when it is constructed."""

    # The `kind` of its `BucketDocument` row.
    KIND: ClassVar[str]

    @abstractmethod
    def dumps(self) -> str:
        """The stored form."""

    @classmethod
    @abstractmethod
    def loads(cls, text: str, bucket: str) -> Self:
        """Read the stored form of the named bucket, as this or any earlier release wrote it."""

    @classmethod
    def from_row(cls, text: str, bucket: str) -> Self:
        """Like `loads`, but without any limit that applies only to new documents."""
        return cls.loads(text, bucket)


def is_xml_text(text: str) -> bool:
    """Whether XML 1.0 can carry the text, so that every API can return it."""
    return _NOT_IN_XML.search(text) is None
