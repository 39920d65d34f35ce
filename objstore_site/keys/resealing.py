"""Encrypts the secrets in the database again, under the current master key."""

from __future__ import annotations

import base64
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from django.db.models import Model

from buckets.models import StorageClass, TempUrlKey
from objstore_core.base import crypto, failpoints
from objstore_core.base.errors import BadFormat
from objstore_core.kms.models import KmsKey
from objstore_core.kms.providers.base import LOCAL
from objstore_core.tenants.iam.models import IamSession
from objstore_core.tenants.models import AccessKey, SecondFactor
from objstore_features.backup.models import BackupSettings
from objstore_features.cdn.models import Cdn
from objstore_features.events.models import EventTarget
from objstore_features.namespace.models import Namespace
from objstore_features.replication.models import Remote

_PAGE = 500
RESEALED_ONE = failpoints.declare(
    "keys.resealed_one", point="keys", doc="One secret is under the new master key."
)


@dataclass(frozen=True)
class SealedColumn:
    """`purpose` is that of `crypto.seal`, with `{}` for the row's value of `named_by`."""

    model: type[Model]
    column: str
    purpose: str
    named_by: str = "pk"


COLUMNS = (
    SealedColumn(AccessKey, "secret", "access-key:{}"),
    SealedColumn(IamSession, "secret", "access-key:session:{}"),
    SealedColumn(Remote, "secret", "access-key:remote:{}"),
    SealedColumn(EventTarget, "secret", "access-key:event-target:{}"),
    SealedColumn(Cdn, "secret", "access-key:cdn:{}"),
    SealedColumn(SecondFactor, "secret", "second-factor:{}", "user_id"),
    SealedColumn(StorageClass, "options", "storage-class:{}", "name"),
    SealedColumn(BackupSettings, "options", "backup-options"),
    SealedColumn(TempUrlKey, "secret", "temp-url-key:{}"),
    SealedColumn(Namespace, "secret", "namespace:{}"),
    SealedColumn(KmsKey, "versions", "kms-key"),
)


def count() -> Counter[str]:
    """How many secrets are `current`, `outdated` or `unreadable`."""
    counts: Counter[str] = Counter()

    def tally(sealed: bytes, purpose: str) -> bytes:
        counts[_state(sealed, purpose)] += 1
        return sealed

    for column in COLUMNS:
        for _, purpose, value in _rows(column):
            _map_secrets(value, purpose, tally)
    return counts


def reseal() -> None:
    """Leave no readable secret under an earlier key. Rows are changed one at a time."""
    for column in COLUMNS:
        for pk, purpose, value in _rows(column):
            row, stored = column.model._default_manager.filter(pk=pk), value
            while stored and (new := _map_secrets(stored, purpose, _resealed)) != stored:
                # Compare and set: a user may be changing the same secret.
                if row.filter(**{column.column: stored}).update(**{column.column: new}):
                    RESEALED_ONE.hit()
                    break
                stored = row.values_list(column.column, flat=True).first()


def _state(sealed: bytes, purpose: str) -> str:
    if crypto.is_current(sealed, purpose):
        return "current"
    try:
        crypto.open_sealed(sealed, purpose)
    except BadFormat:
        return "unreadable"
    return "outdated"


def _resealed(sealed: bytes, purpose: str) -> bytes:
    if _state(sealed, purpose) != "outdated":
        return sealed
    return crypto.seal(crypto.open_sealed(sealed, purpose), purpose)


def _map_secrets(value: Any, purpose: str, change: Callable[[bytes, str], bytes]) -> Any:
    """A column's value with `change` applied to each secret; a KMS key has one per version."""
    if not isinstance(value, list):
        return change(bytes(value), purpose)
    return [
        [provider, base64.b64encode(change(base64.b64decode(reference), purpose)).decode()]
        if provider == LOCAL
        else [provider, reference]
        for provider, reference in value
    ]


def _rows(column: SealedColumn) -> Iterator[tuple[Any, str, Any]]:
    rows = column.model._default_manager.order_by("pk")
    remaining = rows
    while page := list(remaining.values_list("pk", column.named_by, column.column)[:_PAGE]):
        for pk, name, value in page:
            if value:
                yield pk, column.purpose.format(name), value
        remaining = rows.filter(pk__gt=page[-1][0])
