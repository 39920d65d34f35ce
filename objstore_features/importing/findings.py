"""The kinds of an import's findings that are not about objects."""

from collections.abc import Mapping

SETTING = "setting"
IDENTITY = "identity"
# Worth reading, but nothing is known to be lost.
NOTE = "note"

# The kind of problem, and its detail.
Finding = tuple[str, str]


def concern_data(problems: Mapping[str, int]) -> bool:
    """Whether an object or a bucket is missing or different."""
    return bool(problems.keys() - {SETTING, IDENTITY, NOTE, "extra", "pending"})
