"""Proving that new options of a remote tier lead to its data."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import islice
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import QuerySet
from django.db.models.functions import Now

from buckets.models import StorageClass
from objects.models import RemoteCopy
from objects.services.tiers import upkeep
from objects.tiers import copies, remote
from objstore_core.base.errors import BadFormat, OperationAborted, TierUnavailable
from objstore_core.base.io import bridge
from objstore_core.django_helpers import statements

# Blobs that are read in full. Of all others, the presence and the length are checked.
SAMPLE_BLOBS = 8
_AT_ONCE = 8
# Longer than the transaction that makes a copy live.
_COMMIT_MARGIN = timedelta(seconds=60)
# Options of the bundled backends that cannot lead to other data.
_ACCESS_OPTIONS = frozenset(
    {
        "access_key", "secret_key", "security_token", "verify", "proxies", "object_parameters",
        "signature_version", "addressing_style", "default_acl", "account_key", "sas_token",
        "host_key", "known_host_file", "file_mode", "dir_mode", "uid", "gid",
        "file_permissions_mode", "directory_permissions_mode",
    }
)  # fmt: skip
_ACCESS_PARAMS = frozenset({"password", "passphrase", "key_filename", "timeout"})


def is_same_location(row: StorageClass, options: Mapping[str, Any]) -> bool:
    """Whether the options differ from the row's only in credentials and the like."""
    with suppress(BadFormat):  # sealed with a master key that is lost
        present = remote.open_options(row.name, bytes(row.options or b""))
        return _location(present) == _location(options)
    return False


class Proof(NamedTuple):
    """Of the copies that became live from `since` on, only the `recent` ones were found."""

    since: datetime
    recent: list[UUID]


def prove(tier: remote.RemoteTier, *, every_blob: bool) -> Proof:
    """Raise `TierUnavailable` unless the location holds the tier's copies, or a sample of them."""
    proof = Proof(statements.one("SELECT now()") - _COMMIT_MARGIN, [])
    if not RemoteCopy.objects.filter(tier_id=tier.name).exists():
        return proof
    bridge.run(tier.check())
    wanted = _needed(tier.name)
    for copy in wanted.order_by("-id")[: SAMPLE_BLOBS if every_blob else 1]:
        if problem := bridge.run(tier.inspect(*copies.blob(copy, copy.chunks - 1))):
            raise TierUnavailable(f"The blob {problem}.")
    if every_blob:
        _require_all(tier, copies.paged(wanted.filter(changed__lt=proof.since)))
        catch_up(tier, proof)
    return proof


def catch_up(tier: remote.RemoteTier, proof: Proof) -> None:
    """Extend the proof to the copies that have become live since."""
    recent = list(_unproven(tier.name, proof))
    _require_all(tier, recent)
    proof.recent.extend(copy.id for copy in recent)


def switch(tier_name: str, proof: Proof | None) -> None:
    """Call it in the transaction that saves another location. Unfinished copies start again.

    Raises `OperationAborted` if the proof must catch up first.
    """
    # A new copy's row waits for this lock, and its writer then reads the new options.
    StorageClass.objects.select_for_update().get(name=tier_name)
    RemoteCopy.objects.filter(tier_id=tier_name, state=RemoteCopy.State.WRITING).update(
        state=RemoteCopy.State.RELEASED, changed=Now()
    )
    if proof is not None and _unproven(tier_name, proof).exists():
        raise OperationAborted(
            f"Data keeps moving to {tier_name}. Pause the `transition` jobs and try again."
        )


def _needed(tier_name: str) -> QuerySet[RemoteCopy]:
    """The copies that a location must hold. Those known to be damaged cannot be asked for."""
    return upkeep.live(tier_name).filter(problem="", chunks__gt=0)


def _unproven(tier_name: str, proof: Proof) -> QuerySet[RemoteCopy]:
    return _needed(tier_name).filter(changed__gte=proof.since).exclude(id__in=proof.recent)


def _require_all(tier: remote.RemoteTier, wanted: Iterable[RemoteCopy]) -> None:
    blobs = (copies.blob(copy, index) for copy in wanted for index in range(copy.chunks))
    while batch := list(islice(blobs, _AT_ONCE)):
        bridge.run(_require(tier, batch))


async def _require(tier: remote.RemoteTier, blobs: list[tuple[str, int]]) -> None:
    present = await asyncio.gather(*(tier.has(name, size) for name, size in blobs))
    for (name, _), is_there in zip(blobs, present, strict=True):
        if not is_there:
            raise TierUnavailable(f"The blob {name} is missing or incomplete.")


def _location(options: Mapping[str, Any]) -> dict[str, Any]:
    found = {name: value for name, value in options.items() if name not in _ACCESS_OPTIONS}
    if isinstance(params := found.get("params"), Mapping):
        found["params"] = {name: params[name] for name in params.keys() - _ACCESS_PARAMS}
    return found
