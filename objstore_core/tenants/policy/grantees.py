"""Comparing lists of grantees in conditions, however a policy and a request spell them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

CONDITION_KEY_PREFIX = "s3:x-amz-grant-"

_EMAIL = "emailAddress="


class Grantees(str):
    """A list of grantees by id or URI. `emails` is by canonical id, and None if it is unknown."""

    emails: Mapping[str, str] | None = None

    @classmethod
    def of(cls, items: Sequence[str], emails: Mapping[str, str] | None) -> Grantees:
        grantees = cls(", ".join(items))
        grantees.emails = emails
        return grantees


def normalize(text: str) -> str:
    """A list such as `id="1f0e",id="77aa"` in the form `id=1f0e, id=77aa`.

    E-mail addresses are put in lower case, since a tenant's address matches in any case.
    """
    items = [item.strip() for item in text.replace('"', "").split(",")]
    return ", ".join(
        _EMAIL + item[len(_EMAIL) :].strip().lower() if _is_email(item) else item for item in items
    )


def spellings(value: str, patterns: Sequence[str]) -> Iterator[str]:
    """The value, and the same grantees with e-mail addresses where the patterns have them."""
    yield value
    if not isinstance(value, Grantees) or not value.emails:
        return
    by_id = value.split(", ")
    addresses = [value.emails.get(item.removeprefix("id=")) for item in by_id]
    by_email = [
        _EMAIL + address.lower() if address else item
        for item, address in zip(by_id, addresses, strict=True)
    ]
    for pattern in filter(_names_email, patterns):
        yield ", ".join(by_email)
        if len(items := pattern.split(", ")) == len(by_id):
            mixed = zip(items, by_email, by_id, strict=True)
            yield ", ".join(email if _names_email(item) else own for item, email, own in mixed)


def cannot_compare(values: Sequence[str], patterns: Sequence[str]) -> bool:
    """Whether the patterns name e-mail addresses, and those of the grantees are unknown."""
    return any(map(_names_email, patterns)) and any(
        isinstance(value, Grantees) and value.emails is None and "id=" in value for value in values
    )


def _is_email(item: str) -> bool:
    return item[: len(_EMAIL)].lower() == _EMAIL.lower()


def _names_email(pattern: str) -> bool:
    return "@" in pattern or _EMAIL in pattern
