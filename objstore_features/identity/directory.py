"""Finding people and their groups in a directory."""

from __future__ import annotations

import importlib
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from objstore_core.base import clock
from objstore_core.base.errors import IDPCommunicationError
from objstore_core.base.io import deadline
from objstore_core.tenants.iam.external import IdentitySource
from objstore_features.identity import dn, filters, options, sources
from objstore_features.identity.people import MAX_GROUPS, Person

if TYPE_CHECKING:
    from objstore_features.identity.ldap_connection import Connection, Entry

T = TypeVar("T")

DEADLINE_S = 20
MAX_NAME_LENGTH = 256
_DESTINATION = "the LDAP directory"
_ID_ATTRIBUTES = ("objectguid", "entryuuid", "nsuniqueid")
_STATE_ATTRIBUTES = (
    "useraccountcontrol",
    "accountexpires",
    "nsaccountlock",
    "pwdaccountlockedtime",
)
_ACCOUNT_DISABLED = 0x2
# Active Directory counts 100 ns from 1601.
_TICKS_PER_S, _SECONDS_BEFORE_1970 = 10_000_000, 11_644_473_600
# OpenLDAP's lock by an administrator. Other values are lock-outs, which anyone can cause.
_PERMANENT_LOCK = "000001010000z"
_GROUPS_PER_SEARCH = 50


def ask(source: IdentitySource, question: Callable[[Directory], T]) -> T:
    """Run `question` on a new connection, within a deadline. It must not use the database."""
    try:
        return deadline.call(_DESTINATION, _prepared(source, question), timeout_s=DEADLINE_S)
    except deadline.Expired:
        raise IDPCommunicationError("The directory did not answer in time.") from None


async def ask_async(source: IdentitySource, question: Callable[[Directory], T]) -> T:
    """`ask` for a gateway. It takes none of the threads that other requests need."""
    try:
        return await deadline.acall(_DESTINATION, _prepared(source, question), timeout_s=DEADLINE_S)
    except deadline.Expired:
        raise IDPCommunicationError("The directory did not answer in time.") from None


def _prepared(source: IdentitySource, question: Callable[[Directory], T]) -> Callable[[], T]:
    settings = options.load(source.kind, source.options)
    return partial(_run, settings, sources.secret_of(source), question)


def _run(settings: options.LdapOptions, password: str, question: Callable[[Directory], T]) -> T:
    library = importlib.import_module("objstore_features.identity.ldap_connection")
    with library.connect(settings, password) as connection:
        return question(Directory(connection, settings))


class Directory:
    """The questions that the store asks as the service account."""

    def __init__(self, connection: Connection, settings: options.LdapOptions) -> None:
        self._connection, self.options = connection, settings
        self._naming = filters.name_attributes(settings.user_filter)
        self._attributes = [*_ID_ATTRIBUTES, *_STATE_ATTRIBUTES, *{one[0] for one in self._naming}]
        self._any_user = filters.any_user(settings.user_filter)

    def by_name(self, name: str) -> Person | None:
        """The person who logs in with this name."""
        if not 0 < len(name) <= MAX_NAME_LENGTH or not name.isprintable():
            return None
        return self._person(self._users(filters.fill(self.options.user_filter, name)))

    def by_dn(self, name: str) -> Person | None:
        """The person with this normalized DN, if the user bases and the user filter admit them."""
        if not any(dn.is_within(name, base) for base in self.options.user_bases):
            return None
        return self._person(self._connection.read(name, self._any_user, self._attributes))

    def by_name_or_dn(self, text: str) -> Person | None:
        """The person whom an administrator names."""
        return self.by_dn(dn.normalize(text)) if "=" in text else self.by_name(text)

    def follow(self, external_id: str, last_dn: str) -> Person | None:
        """A known person, who may have been renamed or moved."""
        found = self.by_dn(last_dn)
        if external_id == last_dn or (found and found.external_id in (external_id, last_dn)):
            return found
        attribute, _, value = external_id.partition(":")
        has_id = f"({attribute}={filters.escape(bytes.fromhex(value))})"
        return self._person(self._users(f"(&{self._any_user}{has_id})"))

    def has_group(self, name: str) -> bool:
        """Whether the group filter can find the entry with this normalized DN."""
        return any(dn.is_within(name, base) for base in self.options.group_bases) and bool(
            self._connection.read(name, filters.any_group(self.options.group_filter))
        )

    def id_at(self, name: str) -> str:
        """The id of the entry with this DN. Empty if there is none, or ids are not used."""
        found = self._connection.read(name, filters.ANY_ENTRY, _ID_ATTRIBUTES)
        return self._id_of(found[0]) if found else ""

    def shows_users(self, base: str) -> bool:
        """Whether anybody is found there. If not, the absence of a person means nothing."""
        return bool(self._connection.search(base, self._any_user, first=1))

    def shows_groups(self, base: str) -> bool:
        """`shows_users` for groups. A folder does not count."""
        groups = filters.any_group(self.options.group_filter)
        folders = "(|(objectClass=organizationalUnit)(!(cn=*)))"
        return bool(self._connection.search(base, f"(&{groups}(!{folders}))", first=1))

    def has_password(self, person: Person, password: str) -> bool:
        """Bind as the person. Ask nothing else afterwards."""
        return self._connection.bind(person.bind_name, password)

    def _users(self, query: str) -> list[Entry]:
        found = {
            entry.dn: entry
            for base in self.options.user_bases
            for entry in self._connection.search(base, query, self._attributes, first=2)
        }
        return list(found.values())

    def _person(self, entries: list[Entry]) -> Person | None:
        if not entries:
            return None
        if len(entries) > 1:
            raise IDPCommunicationError(f"{entries[0].dn} and {entries[1].dn} have the same name.")
        entry, now = entries[0], clock.now()
        name, subject = self._name_of(entry), dn.normalize(entry.dn)
        groups = self._groups(name, entry.dn)
        return Person(
            external_id=self._id_of(entry) or subject,
            subject=subject,
            name=name.lower(),
            as_of=now,
            groups=tuple(sorted(groups)),
            group_ids={entry_id: group for group, entry_id in groups.items() if entry_id},
            is_disabled=_is_disabled(entry),
            bind_name=entry.dn,
            empty_bases=tuple(
                base
                for base in self.options.group_bases
                if not (any(dn.is_within(one, base) for one in groups) or self.shows_groups(base))
            ),
        )

    def _id_of(self, entry: Entry) -> str:
        for attribute in () if self.options.identify_by_dn else _ID_ATTRIBUTES:
            if attribute in entry.attributes:
                return f"{attribute}:{entry.attributes[attribute][0].hex()}"
        return ""

    def _name_of(self, entry: Entry) -> str:
        """The directory's spelling. With the typed one, `memberUid` could miss a denying group."""
        for attribute, before, after in self._naming:
            for raw in sorted(entry.attributes.get(attribute, ())):
                value = raw.decode(errors="replace")
                if value.lower().startswith(before) and value.lower().endswith(after):
                    name = value[len(before) : len(value) - len(after)]
                    if name and name.isprintable():
                        return name
        raise IDPCommunicationError(f"The service account cannot read the name of {entry.dn}.")

    def _groups(self, name: str, person_dn: str) -> dict[str, str]:
        """The id of each group, by its normalized DN."""
        template, pending = self.options.group_filter, [person_dn]
        is_nested = self.options.nested_groups and filters.needs_recursion(template)
        found: dict[str, str] = {}
        while pending:
            members, pending = pending[:_GROUPS_PER_SEARCH], pending[_GROUPS_PER_SEARCH:]
            query = "".join(filters.fill(template, name, one) for one in members)
            query = f"(|{query})" if len(members) > 1 else query
            for base in self.options.group_bases:
                entries = self._connection.search(base, query, _ID_ATTRIBUTES)
                new = {one.dn: self._id_of(one) for one in entries if one.dn not in found}
                found |= new
                pending += new if is_nested else ()
            if len(found) > MAX_GROUPS:
                raise IDPCommunicationError(f"{person_dn} is in more than {MAX_GROUPS} groups.")
        return {dn.normalize(group): entry_id for group, entry_id in found.items()}


def _is_disabled(entry: Entry) -> bool:
    def number(attribute: str) -> int:
        return next((int(one) for one in entry.texts(attribute) if one.isdecimal()), 0)

    return (
        bool(number("useraccountcontrol") & _ACCOUNT_DISABLED)
        or 0 < number("accountexpires") / _TICKS_PER_S < clock.timestamp() + _SECONDS_BEFORE_1970
        or "true" in entry.texts("nsaccountlock")
        or _PERMANENT_LOCK in entry.texts("pwdaccountlockedtime")
    )
