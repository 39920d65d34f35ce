"""The kinds of an import's findings that are not about the bytes of objects."""

from collections.abc import Mapping

SETTING = "setting"
IDENTITY = "identity"
# A version's bytes are here, but not its checksum, its parts or its KMS key.
ATTRIBUTE = "attribute"
# Worth reading, but nothing is known to be lost.
NOTE = "note"

# The kind of problem, and its detail.
Finding = tuple[str, str]


def concern_data(problems: Mapping[str, int]) -> bool:
    """Whether an object or a bucket is missing or different."""
    return bool(problems.keys() - {SETTING, IDENTITY, ATTRIBUTE, NOTE, "extra", "pending"})
