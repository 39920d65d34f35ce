"""The services of `mc admin config` and `mc idp`. Call those that write in a transaction."""

from __future__ import annotations

import re

from objstore_core.base.complaint import Complaint
from objstore_core.base.errors import InvalidArgument, NoSuchEntity
from objstore_core.tenants.iam.actors import Actor
from objstore_features.minio_config import identity_sections, notify_sections, operators, syntax
from objstore_features.minio_config.syntax import Section, Values

_SECRET_KEY = re.compile(r".*(password|secret|token)")
_URL_PASSWORD = re.compile(r"^((?:\w+://)?[^:/@]*:)[^/]*@")
_REDACTED = "*redacted*"


def listing(actor: Actor, subsystem: str) -> dict[Section, Values]:
    """A subsystem's sections, without secrets."""
    operators.require(actor)
    kind = identity_sections if Section(subsystem).is_identity else notify_sections
    return {section: _public(_existing(section)) for section in kind.sections(subsystem)}


def get(actor: Actor, section: Section) -> Values:
    """A section's values, without secrets. As at MinIO, the one without a name always exists."""
    operators.require(actor)
    if section.name == syntax.DEFAULT_NAME and _read(section) is None:
        return _public(dict.fromkeys(syntax.KEYS[section.subsystem], "") | {"enable": "off"})
    return _public(_existing(section))


def put(actor: Actor, section: Section, given: Values) -> None:
    """Create a section or change the given keys. It is enabled unless they say otherwise."""
    operators.require(actor)
    if any(_REDACTED in value for value in given.values()):
        raise InvalidArgument(f"Replace {_REDACTED} with the password.")
    try:
        (identity_sections if section.is_identity else notify_sections).write(actor, section, given)
    except Complaint as error:
        variable = rf"MINIO_{section.subsystem.upper()}_(\w+)"
        message = re.sub(variable, lambda found: found[1].lower(), str(error))
        raise InvalidArgument(f"{section}: {message}") from None


def add(actor: Actor, section: Section, given: Values) -> None:
    """`put` for all keys. An enabled section may be added again only with the values it has."""
    before = _read(section)
    put(actor, section, dict.fromkeys(syntax.KEYS[section.subsystem], "") | given)
    if before is not None and syntax.is_enabled(before) and _read(section) != before:
        raise InvalidArgument(f"{section} already exists with other values. Update it instead.")


def update(actor: Actor, section: Section, given: Values) -> None:
    """`put` for an existing section, which stays disabled unless `given` enables it."""
    operators.require(actor)
    put(actor, section, {"enable": _existing(section)["enable"]} | given)


def _read(section: Section) -> Values | None:
    return identity_sections.read(section) if section.is_identity else notify_sections.read(section)


def _existing(section: Section) -> Values:
    if (values := _read(section)) is None:
        raise NoSuchEntity(f"There is no configuration {section}.", kind="configuration")
    return values


def _public(values: Values) -> Values:
    return {
        key: _URL_PASSWORD.sub(rf"\1{_REDACTED}@", value)
        for key, value in values.items()
        if not _SECRET_KEY.fullmatch(key)
    }
