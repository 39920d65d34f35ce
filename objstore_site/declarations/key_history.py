"""The keys and secrets that any file has declared in this cell.

The audit entries of a key do not say which file replaced its secret, and a cell that takes over the
directory does not have them.
"""

from __future__ import annotations

from collections.abc import Mapping

from objstore_core.tenants import audit
from objstore_core.tenants.models import Audit
from objstore_site.declarations.history import ACTOR, slow_digest

_ACTION = "declarations.keys"


class KeyHistory:
    """Answers for the runs before this one. Create it under `history.lock`."""

    def __init__(self) -> None:
        # By key id, the oldest first.
        self._digests: dict[str, list[str]] = {}
        for entry in Audit.objects.filter(action=_ACTION).order_by("id"):
            for key_id, digest in entry.detail["digests"].items():
                self._digests.setdefault(key_id, []).append(digest)

    def was_declared(self, key_id: str) -> bool:
        """Whether a file has given this key a secret."""
        return key_id in self._digests

    def was_replaced(self, key_id: str, secret: str, current: str) -> bool:
        """Whether `current` came after `secret`. After a restore, it may be the earlier one."""
        known, digest = self._digests.get(key_id, []), slow_digest(secret, key_id)
        return digest in known and slow_digest(current, key_id) not in known[: known.index(digest)]

    def record(self, file_name: str, secrets: Mapping[str, str]) -> None:
        """Remember the new ones among these secrets, which are given by key id."""
        new = {
            key_id: digest
            for key_id, secret in secrets.items()
            if (digest := slow_digest(secret, key_id)) not in self._digests.get(key_id, [])
        }
        if new:
            audit.record(ACTOR, _ACTION, file_name, digests=new)
