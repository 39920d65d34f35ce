"""LDAP filter templates, in which `%s` stands for a user's name and `%d` for a DN."""

from __future__ import annotations

import re

_PLACEHOLDER = re.compile(r"%[sd]")
_CLAUSE = re.compile(r"\([^()]*%[sd][^()]*\)")
_NAME_CLAUSE = re.compile(r"\(([\w.-]+)=([^()]*)%s([^()]*)\)")
# Active Directory's matching rule that follows nested groups by itself.
_IN_CHAIN = ":1.2.840.113556.1.4.1941:"
ANY_ENTRY = "(objectClass=*)"


def escape(value: bytes) -> str:
    """Every byte but letters and digits is escaped, which RFC 4515 allows."""
    return re.sub(rb"[^A-Za-z0-9]", lambda match: b"\\%02x" % match[0][0], value).decode()


def fill(template: str, name: str, dn: str = "") -> str:
    """The filter for one person."""
    values = {"%s": name, "%d": dn}
    return _PLACEHOLDER.sub(lambda match: escape(values[match[0]].encode()), template)


def any_user(template: str) -> str:
    """The user filter for whatever name."""
    return _NAME_CLAUSE.sub(r"(\1=*)", template)


def any_group(template: str) -> str:
    """The group filter for whatever members, or none."""
    return _CLAUSE.sub(ANY_ENTRY, template)


def name_attributes(template: str) -> list[tuple[str, str, str]]:
    """Each attribute that is compared with the name, and the text before and after the name."""
    return _NAME_CLAUSE.findall(template.lower())


def needs_recursion(template: str) -> bool:
    """Whether further searches can find the groups that contain a group."""
    return "%d" in template and _IN_CHAIN not in template
