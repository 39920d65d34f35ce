"""Finding people and their groups in a directory."""

from __future__ import annotations

import importlib
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from objstore_core.base import clock
from objstore_core.base.errors import IDPCommunicationError
from objstore_core.base.io import deadline
from objstore_core.tenants.iam.external import IdentitySource
from objstore_features.identity import dn, filters, options, sources
from objstore_features.identity.group_search import GroupSearch
from objstore_features.identity.people import MAX_GROUPS, Person

if TYPE_CHECKING:
    from objstore_features.identity.ldap_connection import Entry, Servers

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

    def __init__(self, connection: Servers, settings: options.LdapOptions) -> None:
        self._connection, self.options = connection, settings
        self._naming = filters.name_attributes(settings.user_filter)
        self._attributes = [*_ID_ATTRIBUTES, *_STATE_ATTRIBUTES, *{one[0] for one in self._naming}]
        self._any_user = filters.any_user(settings.user_filter)
        # The error of each user base that a search had to do without.
        self.base_problems: dict[str, str] = {}

    def by_name(self, name: str) -> Person | None:
        """The person who logs in with this name."""
        if not 0 < len(name) <= MAX_NAME_LENGTH or not name.isprintable():
            return None
        query = filters.fill(self.options.user_filter, name)
        return self._person(self._users(query, self.options.user_bases))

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
        entry = self.locate(external_id, last_dn, believes_empty=True)
        return self.describe(entry) if entry else None

    def locate(self, external_id: str, last_dn: str, *, believes_empty: bool) -> Entry | None:
        """A known person's entry, if it is disabled or still a user's. None if they are gone.

        It reads no group, and only an error in the person's own base is raised.
        """
        every = self.options.user_bases
        own = [base for base in every if dn.is_within(last_dn, base)]
        if entry := self._by_id(external_id, last_dn, own):
            return entry
        if not any(map(self.shows_users, own or every)) and not believes_empty:
            bases = "; ".join(own or every)
            raise IDPCommunicationError(f"The directory shows nobody at all in {bases}.")
        # The server that has shown the base may not be the one that missed the person.
        return self._by_id(external_id, last_dn, own)

    def describe(
        self,
        entry: Entry,
        known_groups: Mapping[str, str] | None = None,
        *,
        believes_empty: bool = False,
    ) -> Person:
        """The entry's person. `GroupSearch` explains the other arguments."""
        now, subject, name = clock.now(), dn.normalize(entry.dn), self._name_of(entry)
        search = GroupSearch(self, name, known_groups)
        if not (disabled := is_disabled(entry)):
            if not name:
                message = f"The service account cannot read the name of {entry.dn}."
                raise IDPCommunicationError(message)
            search.run(entry.dn, believes_empty=believes_empty)
        return Person(
            external_id=self._id_of(entry) or subject,
            subject=subject,
            name=name.lower() or subject,
            as_of=now,
            groups=tuple(sorted(search.groups)),
            group_ids={entry_id: group for group, entry_id in search.groups.items() if entry_id},
            is_disabled=disabled,
            bind_name=entry.dn,
            empty_bases=tuple(search.empty_bases),
            problems=tuple(search.problems.values()),
        )

    def groups_matching(self, base: str, query: str) -> dict[str, str]:
        """Ids by DN. It stops once there are more than a person may have."""
        entries = self._connection.search(base, query, _ID_ATTRIBUTES, first=MAX_GROUPS + 1)
        return {one.dn: self._id_of(one) for one in entries}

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
        # A server that lacks the entry would call the password wrong. This search moves past it.
        if len(self.options.servers) > 1:
            self._connection.search(person.bind_name, filters.ANY_ENTRY, first=1)
        return self._connection.bind(person.bind_name, password)

    def _by_id(self, external_id: str, last_dn: str, own_bases: list[str]) -> Entry | None:
        found = []
        if own_bases:
            found = self._connection.read(last_dn, filters.ANY_ENTRY, self._attributes)
            # The service account may not be allowed to search by object class.
            found = found or self._connection.read(last_dn, self._any_user, self._attributes)
        if external_id != last_dn and not (found and self._id_of(found[0]) in (external_id, "")):
            attribute, _, value = external_id.partition(":")
            has_id = f"({attribute}={filters.escape(bytes.fromhex(value))})"
            found = self._users(has_id, own_bases or self.options.user_bases)
        return next((one for one in found if is_disabled(one) or self._is_user(one)), None)

    def _is_user(self, entry: Entry) -> bool:
        """`_any_user` alone would also admit an address in another domain than the filter's."""
        shows_name = any(attribute in entry.attributes for attribute, _, _ in self._naming)
        if shows_name and not self._name_of(entry):
            return False
        return bool(self._connection.read(entry.dn, self._any_user))

    def _users(self, query: str, required_bases: Sequence[str]) -> list[Entry]:
        """An empty result is an error unless all of `required_bases` have answered."""
        found, errors = {}, []
        for base in self.options.user_bases:
            try:
                entries = self._connection.search(base, query, self._attributes, first=2)
                found.update({entry.dn: entry for entry in entries})
            except IDPCommunicationError as error:
                self.base_problems[base] = error.message
                if base in required_bases:
                    errors.append(error)
        if errors and not found:
            raise errors[0]
        return list(found.values())

    def _person(self, entries: list[Entry]) -> Person | None:
        if not entries:
            return None
        if len(entries) > 1:
            raise IDPCommunicationError(f"{entries[0].dn} and {entries[1].dn} have the same name.")
        return self.describe(entries[0])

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
        return ""


def is_disabled(entry: Entry) -> bool:
    """Whether an administrator has disabled the account, or it has expired."""

    def number(attribute: str) -> int:
        return next((int(one) for one in entry.texts(attribute) if one.isdecimal()), 0)

    return (
        bool(number("useraccountcontrol") & _ACCOUNT_DISABLED)
        or 0 < number("accountexpires") / _TICKS_PER_S < clock.timestamp() + _SECONDS_BEFORE_1970
        or "true" in entry.texts("nsaccountlock")
        or _PERMANENT_LOCK in entry.texts("pwdaccountlockedtime")
    )
