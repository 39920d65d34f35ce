"""Creating, rotating, disabling and checking keys. Blocking."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from typing import TypeVar
from uuid import UUID

from django.db import IntegrityError, transaction
from django.db.models import Q, QuerySet

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import (
    EntityAlreadyExists,
    InvalidArgument,
    KMSUnavailableException,
    NoSuchEntity,
    OperationAborted,
)
from objstore_core.base.io import deadline
from objstore_core.jobs.catalogue import REWRAP
from objstore_core.jobs.enqueue import enqueue
from objstore_core.kms.keyring import CACHE_S, not_found
from objstore_core.kms.models import KmsKey
from objstore_core.kms.names import DEFAULT_KEY, KEY_NAME, name_of
from objstore_core.kms.providers.base import (
    LOCAL,
    PROVIDERS,
    Provider,
    ProviderError,
    destination,
    provider,
)
from objstore_core.tenants import accounts, audit

T = TypeVar("T")

# An HSM may take much longer to generate and store a key than to use one.
_CALLS_TO_CREATE = 6


def create(
    name: str, *, provider_name: str | None = None, tenant: str | None = None, actor: str = ""
) -> KmsKey:
    if not KEY_NAME.fullmatch(name):
        raise InvalidArgument(
            "A key's name has 1 to 64 letters, digits, dots, hyphens and underscores, and starts"
            " with a letter or digit.",
            field="name",
        )
    if tenant and name == DEFAULT_KEY:
        raise InvalidArgument(f"The key {DEFAULT_KEY} serves all tenants.", field="tenant")
    owner = accounts.find_tenant(tenant) if tenant else None
    exists = EntityAlreadyExists(f"There is already a key {name}.", field="name")
    if KmsKey.objects.filter(name=name).exists():
        raise exists
    version = _new_version(name, provider_name or config().kms.provider)
    try:
        with transaction.atomic():
            key = KmsKey.objects.create(name=name, tenant=owner, versions=[version])
            audit.record(actor, "kms.create", name, tenant_id=key.tenant_id, provider=key.provider)
    except IntegrityError:
        raise exists from None
    return key


def ensure_default() -> None:
    with suppress(EntityAlreadyExists):
        create(DEFAULT_KEY, actor="system")


def rotate(name: str, *, provider_name: str | None = None, actor: str = "") -> KmsKey:
    """Add a version, at another provider if one is given, and queue the rewrap."""
    key = find(name)
    if not key.enabled:
        raise InvalidArgument(f"The key {name} is disabled. Enable it first.")
    versions = [*key.versions, _new_version(name, provider_name or key.provider)]
    with transaction.atomic():
        unchanged = KmsKey.objects.filter(id=key.id, versions=key.versions)
        if not unchanged.update(versions=versions, rotated=clock.now()):
            raise OperationAborted(f"The key {name} was rotated by someone else meanwhile.")
        # Not before every process has stopped wrapping with the previous version.
        enqueue(REWRAP, name, run_at=clock.now() + timedelta(seconds=2 * CACHE_S))
        key.refresh_from_db()
        detail = {"provider": key.provider, "version": key.version}
        audit.record(actor, "kms.rotate", name, tenant_id=key.tenant_id, **detail)
    return key


@transaction.atomic
def set_enabled(name: str, enabled: bool, *, actor: str = "") -> KmsKey:
    """Objects under a disabled key cannot be read or written."""
    key = find(name)
    if key.enabled != enabled:
        key.enabled = enabled
        key.save(update_fields=["enabled"])
        action = "kms.enable" if enabled else "kms.disable"
        audit.record(actor, action, name, tenant_id=key.tenant_id)
    return key


def check(key: KmsKey) -> None:
    """Raise `KMSUnavailableException` unless this host can use the versions that objects need."""
    for kind, reference in key.versions[key.rewrapped_version - 1 :]:
        _round_trip(kind, reference)


def find(name: str) -> KmsKey:
    key = KmsKey.objects.filter(name=name).first() if KEY_NAME.fullmatch(name) else None
    if key is None:
        raise NoSuchEntity(f"There is no key {name[:200]!r}.")
    return key


def usable_by(tenant_id: UUID) -> QuerySet[KmsKey]:
    return KmsKey.objects.filter(Q(tenant=None) | Q(tenant_id=tenant_id))


def require_usable(key_id: str, tenant_id: UUID) -> None:
    """Refuse a key id that a bucket of this tenant could not write with."""
    name = name_of(key_id)
    if name != DEFAULT_KEY and not (name and usable_by(tenant_id).filter(name=name).exists()):
        raise not_found(key_id)


def _new_version(name: str, kind: str) -> list[str]:
    if kind not in PROVIDERS:
        raise InvalidArgument(f"The provider is one of {', '.join(PROVIDERS)}.", field="provider")
    reference = _call(kind, lambda one: one.create(name), calls=_CALLS_TO_CREATE)
    _round_trip(kind, reference)
    return [kind, reference]


def _round_trip(kind: str, reference: str) -> None:
    sample = os.urandom(32)

    def use(source: Provider) -> None:
        if source.unwrap(reference, source.wrap(reference, sample)) != sample:
            raise ProviderError("It did not return the key that it was given.")

    _call(kind, use, calls=2)


def _call(kind: str, use: Callable[[Provider], T], *, calls: int) -> T:
    """Use a provider for at most the time that so many calls may take on the data path."""
    source, timeout_s = provider(kind), calls * config().kms.timeout_s
    try:
        if kind == LOCAL:
            return use(source)
        return deadline.call(destination(kind), lambda: use(source), timeout_s=timeout_s)
    except (ProviderError, deadline.Expired) as error:
        raise KMSUnavailableException(f"The {kind} provider cannot be used. {error}") from error
