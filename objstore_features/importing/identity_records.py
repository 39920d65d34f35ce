"""Which identities of a tenant came from a remote, and whether the source has changed them."""

from __future__ import annotations

import hmac
import json
from collections.abc import Iterator
from typing import Any

from objstore_core.base import crypto
from objstore_core.tenants.iam import entities, limits
from objstore_core.tenants.iam.models import IamGroup, ManagedPolicy
from objstore_core.tenants.models import AccessKey, AccountUser, Tenant
from objstore_features.importing import ldap_identities
from objstore_features.replication.models import ImportedIdentity, Remote

POLICY, GROUP, USER, ACCOUNT = "policy", "group", "user", "service account"
MAPPING = "LDAP mapping"
# Recorded with its user's id, so that a log-in which was deleted here is not created again.
LOGIN = "console log-in"
_MODELS: dict[str, Any] = {
    POLICY: ManagedPolicy,
    GROUP: IamGroup,
    USER: AccountUser,
    LOGIN: AccountUser,
}


class Records:
    """An identity is `owned` while the very one that an import created exists."""

    def __init__(self, remote: Remote, tenant: Tenant) -> None:
        self._tenant = tenant
        self._scope: dict[str, Any] = {"remote": remote, "tenant": tenant}
        rows = ImportedIdentity.objects.filter(**self._scope)
        self._rows = {(row.kind, row.name): row for row in rows}

    def names(self, kind: str) -> list[str]:
        return [name for of_kind, name in self._rows if of_kind == kind]

    def exists_here(self, kind: str, name: str) -> bool:
        return self._local_id(kind, name) is not None

    def is_owned(self, kind: str, name: str) -> bool:
        row = self._rows.get((kind, name))
        return row is not None and row.local_id == self._local_id(kind, name)

    def is_unchanged(self, kind: str, name: str, state: object) -> bool:
        """Whether this is the state that was last applied."""
        row = self._rows.get((kind, name))
        return row is not None and row.fingerprint in _fingerprints(name, state)

    def save(self, kind: str, name: str, state: object) -> None:
        """Call it in the transaction that applies the state."""
        values = {
            "local_id": self._local_id(kind, name),
            "fingerprint": next(_fingerprints(name, state)),
        }
        self._rows[kind, name], _ = ImportedIdentity.objects.update_or_create(
            kind=kind, name=name, defaults=values, **self._scope
        )

    def forget(self, kind: str, name: str) -> None:
        self._rows.pop((kind, name)).delete()

    def _local_id(self, kind: str, name: str) -> str | None:
        if kind == MAPPING:
            mapping = ldap_identities.find(name)
            return str(mapping.pk) if mapping else None
        if kind != ACCOUNT:
            entity = entities.lookup(self._tenant, _MODELS[kind], name)
            return entity and str(entity.pk)
        key = AccessKey.objects.filter(pk=name).first() if limits.is_storable(name) else None
        return f"{key.user_id}/{key.created.timestamp():.3f}" if key else None


def _fingerprints(name: str, state: object) -> Iterator[str]:
    """One for each master key, newest first. A plain hash would let people guess secrets."""
    content = json.dumps(["imported identity", name, state], default=str).encode()
    for generation in reversed(crypto.master_keys().used):
        key = hmac.digest(generation.secret, b"import fingerprints", "sha256")
        yield hmac.digest(key, content, "sha256").hex()
