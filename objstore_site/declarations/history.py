"""Which versions of a file were applied. The audit log holds them, by the file's name."""

from __future__ import annotations

import hashlib
import json

from objstore_core.django_helpers import statements
from objstore_core.tenants import audit, login_audit
from objstore_core.tenants.models import Audit
from objstore_site.declarations.source import Source

ACTOR = "apply"
_ACTION = "declarations.apply"


def lock() -> None:
    """Until the transaction ends, no other host applies a file."""
    statements.one("SELECT pg_advisory_xact_lock(hashtextextended(%s, 0))", _ACTION)


def slow_digest(text: str, salt: str) -> str:
    """Slow, because a secret may be all of the text that a reader of the log does not know."""
    return hashlib.scrypt(text.encode(), salt=salt.encode(), n=1 << 13, r=8, p=1).hex()[:32]


class History:
    """One version of a file, including its secrets, among the earlier ones."""

    def __init__(self, source: Source) -> None:
        self._name = source.path.name
        self._entries = Audit.objects.filter(action=_ACTION, subject=self._name).order_by("id")
        self.digest = slow_digest(json.dumps(source.content, sort_keys=True), _ACTION)

    def latest_digest(self) -> str | None:
        """That of the version which was applied last."""
        entry = self._entries.last()
        return entry.detail["digest"] if entry else None

    def was_applied(self) -> bool:
        """Whether this version was ever applied."""
        return self._entries.filter(detail__digest=self.digest).exists()

    def is_in_effect(self) -> bool:
        """Whether all of this version was applied, and nobody has changed anything since."""
        entry = self._entries.last()
        if entry is None or entry.detail != {"digest": self.digest, "complete": True}:
            return False
        return (
            not Audit.objects.filter(id__gt=entry.id)
            .exclude(action__in=login_audit.ACTIONS)
            .exists()
        )

    def record(self, *, complete: bool) -> None:
        """Call it in the transaction that applies the file."""
        audit.record(ACTOR, _ACTION, self._name, digest=self.digest, complete=complete)
