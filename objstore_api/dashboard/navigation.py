"""The main menu. A feature that the store does not use is listed under More."""

from __future__ import annotations

from collections.abc import Callable, Collection

from django.db import DatabaseError

from buckets.models import AccessLevel
from objstore_core.tenants.models import Role
from objstore_features.namespace import membership

# Section, label, URL and icon.
Entry = tuple[str, str, str, str]

# Each with its least role.
_ENTRIES = (
    ("overview", "Overview", "/ui/", "gauge", Role.TENANT_USER),
    ("buckets", "Buckets", "/ui/buckets/", "database", Role.TENANT_USER),
    ("access", "Access", "/ui/access/", "key-round", Role.TENANT_USER),
    ("encryption", "Encryption", "/ui/encryption/", "lock", Role.TENANT_ADMIN),
    ("integrations", "Integrations", "/ui/integrations/", "plug", Role.TENANT_ADMIN),
    ("cluster", "Cluster", "/ui/cluster/", "server", Role.OPERATOR),
    ("jobs", "Jobs", "/ui/jobs/", "list-checks", Role.OPERATOR),
    ("tiering", "Tiering", "/ui/tiering/", "layers", Role.OPERATOR),
    ("cells", "Cells", "/ui/cells/", "network", Role.OPERATOR),
    ("graphql", "GraphQL", "/ui/graphql/", "braces", Role.TENANT_USER),
    ("more", "More", "/ui/more/", "ellipsis", Role.TENANT_USER),
)
# What each is for, and whether it is in use.
OPTIONAL: dict[str, tuple[str, Callable[[], bool]]] = {
    "tiering": ("Move objects that go unread to cheaper storage.", AccessLevel.objects.exists),
    "cells": ("Join several stores into one namespace.", lambda: membership.current is not None),
    "graphql": ("Try queries of the GraphQL API.", lambda: False),
}


def allowed(roles: Collection[str]) -> list[Entry]:
    return [entry[:4] for entry in _ENTRIES if entry[4] in roles]


def main_menu(roles: Collection[str], section: str) -> list[Entry]:
    """The section that is open is always in it."""
    return [
        entry
        for entry in allowed(roles)
        if entry[0] == section or entry[0] not in OPTIONAL or _is_used(entry[0])
    ]


def _is_used(section: str) -> bool:
    try:
        return OPTIONAL[section][1]()
    except DatabaseError:  # an error page has the menu too
        return False
