"""The limits of IAM, and checks of names and other input."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from objstore_core.base.errors import LimitExceeded, ValidationError

PER_TENANT = {"user": 5000, "group": 500, "role": 1000, "policy": 1500, "oidc-provider": 100}
KEYS_PER_USER = 2
GROUPS_PER_USER = 10
INLINE_POLICIES = 20
ATTACHED_POLICIES = 20
POLICY_VERSIONS = 5
CLIENT_IDS = 100
THUMBPRINTS = 5
TAGS = 50
SESSION_MIN_S, SESSION_DEFAULT_S, ROLE_SESSION_MAX_S = 900, 3600, 43_200

_NAME = re.compile(r"[\w+=,.@-]+", re.ASCII)
_PATH = re.compile(r"/([!-~]{1,510}/)?")
_UNSTORABLE = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff]")


def check_name(kind: str, name: str) -> str:
    longest = 128 if kind in ("group", "policy") else 64
    if len(name) > longest or not _NAME.fullmatch(name):
        raise ValidationError(
            f"A {kind} name has 1 to {longest} letters, digits or _ + = , . @ - characters.",
            field="name",
        )
    return name


def check_path(path: str) -> str:
    if not _PATH.fullmatch(path):
        raise ValidationError(
            "A path starts and ends with / and has at most 512 ASCII characters, without spaces.",
            field="path",
        )
    return path


def check_text(field: str, text: str, longest: int, shortest: int = 0) -> str:
    if not shortest <= len(text) <= longest or not is_storable(text):
        raise ValidationError(
            f"The {field.replace('_', ' ')} must have {shortest} to {longest} characters,"
            " none of them control characters.",
            field=field,
        )
    return text


def is_storable(text: str) -> bool:
    return _UNSTORABLE.search(text) is None


def check_range(field: str, seconds: int, least: int, most: int) -> int:
    if not least <= seconds <= most:
        raise ValidationError(f"The duration must be {least} to {most} seconds.", field=field)
    return seconds


def check_count(what: str, count: int, most: int) -> None:
    if count > most:
        raise LimitExceeded(f"The limit is {most} {what}.")


def check_tags(tags: Mapping[str, str]) -> dict[str, str]:
    check_count("tags", len(tags), TAGS)
    return {
        check_text("tag_key", key, 128, 1): check_text("tag_value", value, 256)
        for key, value in tags.items()
    }


def check_distinct_tags(tags: Mapping[str, str]) -> None:
    """The tag keys of users, roles and sessions ignore case."""
    if len({key.lower() for key in tags}) < len(tags):
        raise ValidationError("Two tag keys differ only in case.", field="tags")


def check_document(text: str, parse: Callable[[str], object]) -> str:
    """A valid policy's text, without the byte order mark that an editor may have added."""
    text = text.removeprefix("\ufeff")
    parse(text)
    return text
