"""Keeps a mapping with its directory entry when that is renamed or moved."""

from __future__ import annotations

from django.db.models import Q

from objstore_core.tenants.iam.external import IdentityMapping, IdentitySource
from objstore_features.identity.people import Person


def note_person(source: IdentitySource, person: Person) -> None:
    """`note_entries` for a person and their groups."""
    if source.kind == "ldap":
        own = {} if person.external_id == person.subject else {person.external_id: person.subject}
        note_entries(source, person.group_ids | own)


def note_entries(source: IdentitySource, seen: dict[str, str]) -> None:
    """Record the DNs that the directory has just given for these ids, under the accounts' lock."""
    concerned = Q(subject__in=seen.values()) | Q(entries__has_any_keys=list(seen))
    for mapping in source.mappings.filter(concerned) if seen else ():
        entries = mapping.entries | {
            entry_id: name
            for entry_id, name in seen.items()
            if name == mapping.subject or entry_id in mapping.entries
        }
        if entries != mapping.entries:
            source.mappings.filter(pk=mapping.pk).update(entries=entries)


def new_names(mapping: IdentityMapping) -> list[str]:
    """The other DNs to which the mapping applies."""
    return sorted(set(mapping.entries.values()) - {mapping.subject})
