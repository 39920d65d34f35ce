"""Replaces the namespace's secret while the cells keep serving.

Every cell passes each stage before any enters the next, so any two can always talk to each other.
"""

from __future__ import annotations

import hashlib
import os
import time

from django.db import transaction

from objstore_core.base import namespace
from objstore_core.base.errors import CellUnavailable, OperationAborted
from objstore_core.tenants import audit
from objstore_features.namespace import locks, membership, notices
from objstore_features.namespace.directory import names
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import JoinToken, Namespace, Notice
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

ACCEPT, USE, FORGET = "accept", "use", "forget"
TIMEOUT_S, _FINISH_S = 120.0, 30.0
# Until every process of a cell has read its membership again.
_SETTLE_S = 4 * namespace.POLL_S


@operation
def rotate_secret(actor: str) -> None:
    """At the directory. An interrupted rotation is finished first."""
    with locks.held("secret", wait=False) as is_held:
        if not is_held:
            raise OperationAborted("Another rotation is under way.")
        here = names.require_directory()
        held = _ask_every_cell(here, read_secrets)
        if len({pair[0] for pair in held.values()}) > 1:
            # Some cells use the one secret and some the other. All accept both, so either will do.
            _take_stage(USE, here.secret)
        secret = os.urandom(32)
        for stage in (ACCEPT, USE, FORGET):
            _take_stage(stage, secret)
        _require_only(secret)
        JoinToken.objects.all().delete()
        Notice.objects.filter(kind=notices.Kind.SECRET).delete()
        audit.record(actor, "namespace.rotate_secret", here.cell)


def await_rotation(before: Membership) -> bool:
    """Whether a rotation that has begun since then ends at every cell."""
    deadline = time.monotonic() + _FINISH_S
    while (here := membership.require()).secrets != before.secrets and time.monotonic() < deadline:
        if here.secret != before.secret and not here.other_secret:
            held = calls.ask_all(here, list(here.cells), read_secrets)
            if all(held.get(cell) == held[here.cell] for cell in here.cells):
                time.sleep(_SETTLE_S)
                return True
        time.sleep(namespace.POLL_S)
    return False


@operation
def read_secrets() -> list[str]:
    """Their digests. A removed cell can ask this until the rotation ends."""
    return [hashlib.sha256(one).hexdigest() for one in membership.require().secrets]


@operation
@transaction.atomic
def take_secret(stage: str, secret: str) -> None:
    """It can be repeated."""
    Namespace.objects.select_for_update().get()
    here, new = membership.require(), bytes.fromhex(secret)
    if stage != ACCEPT and new not in here.secrets:
        raise OperationAborted("The cell is at another stage of the rotation.")
    if stage == ACCEPT:
        replace(here, here.secret, new)
    elif stage == FORGET:
        replace(here, new, None)
    elif new != here.secret:
        replace(here, new, here.secret)


def replace(here: Membership, used: bytes, accepted: bytes | None) -> None:
    Namespace.objects.update(
        secret=membership.seal(used, here.id),
        other_secret=accepted and membership.seal(accepted, here.id, "other_secret"),
    )


def _take_stage(stage: str, secret: bytes) -> None:
    _ask_every_cell(membership.require(), take_secret, stage=stage, secret=secret.hex())
    time.sleep(_SETTLE_S)


def _require_only(secret: bytes) -> None:
    """Until the last stage, a removed cell could have made another cell accept its own secret."""
    held = _ask_every_cell(membership.require(), read_secrets)
    wanted = [hashlib.sha256(secret).hexdigest()]
    if others := sorted(cell for cell, digests in held.items() if digests != wanted):
        raise OperationAborted(
            f"{', '.join(others)} was given another secret during the rotation. Stop or cut off"
            " any removed cell, and run `objstore namespace rotate-secret`."
        )


def _ask_every_cell(here: Membership, function: object, **arguments: str) -> dict[str, list[str]]:
    answers = calls.ask_all(here, list(here.cells), function, **arguments)
    if silent := sorted(here.cells.keys() - answers.keys()):
        raise CellUnavailable(
            f"The secret is not rotated, because {', '.join(silent)} did not answer or runs an"
            " earlier release. Start, upgrade or remove it, and run `objstore namespace"
            " rotate-secret`."
        )
    return answers
