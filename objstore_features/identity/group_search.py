"""Finding all groups of one person in a directory."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from objstore_core.base.errors import IDPCommunicationError
from objstore_features.identity import dn, filters
from objstore_features.identity.people import MAX_GROUPS

if TYPE_CHECKING:
    from objstore_features.identity.directory import Directory

_MEMBERS_PER_SEARCH = 50


class GroupSearch:
    """Groups are mappings from a normalized DN to the entry's id.

    In a base that fails, the `known` groups stand in for the answer. Without them, it is an error.
    """

    def __init__(self, directory: Directory, name: str, known: Mapping[str, str] | None) -> None:
        self._directory, self._name, self._known = directory, name, known
        self._options = directory.options
        self._pending: list[str] = []
        self.groups: dict[str, str] = {}
        self.empty_bases: list[str] = []
        # By base.
        self.problems: dict[str, str] = {}

    def run(self, person_dn: str, *, believes_empty: bool) -> None:
        """Fill in the results. Unless `believes_empty`, a base that lost all groups has failed."""
        self._pending.append(person_dn)
        self._search_pending(person_dn)
        for base in () if believes_empty else self._options.group_bases:
            if base not in self.problems and not _within(self.groups, base):
                self._check_visible(base)
        self._search_pending(person_dn)

    def _search_pending(self, person_dn: str) -> None:
        template = self._options.group_filter
        while members := self._pending[:_MEMBERS_PER_SEARCH]:
            del self._pending[:_MEMBERS_PER_SEARCH]
            query = "".join(filters.fill(template, self._name, one) for one in members)
            query = f"(|{query})" if len(members) > 1 else query
            for base in [one for one in self._options.group_bases if one not in self.problems]:
                try:
                    self._add(self._directory.groups_matching(base, query))
                except IDPCommunicationError as error:
                    self._fail(base, error.message)
            if len(self.groups) > MAX_GROUPS:
                raise IDPCommunicationError(f"{person_dn} is in more than {MAX_GROUPS} groups.")

    def _check_visible(self, base: str) -> None:
        try:
            if self._directory.shows_groups(base):
                return
        except IDPCommunicationError as error:
            self._fail(base, error.message)
            return
        if _within(self._known or {}, base):
            self._fail(base, f"The directory shows no group at all in {base}.")
        else:
            self.empty_bases.append(base)

    def _fail(self, base: str, problem: str) -> None:
        if self._known is None:
            raise IDPCommunicationError(problem)
        self.problems[base] = problem
        self._add(_within(self._known, base))

    def _add(self, found: Mapping[str, str]) -> None:
        options = self._options
        for name, entry_id in found.items():
            if (normalized := dn.normalize(name)) not in self.groups:
                self.groups[normalized] = entry_id
                if options.nested_groups and filters.needs_recursion(options.group_filter):
                    self._pending.append(name)


def _within(groups: Mapping[str, str], base: str) -> dict[str, str]:
    return {name: entry_id for name, entry_id in groups.items() if dn.is_within(name, base)}
