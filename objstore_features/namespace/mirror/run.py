"""The work of each kind of mirror, in small steps. Rows say where it stands, so any step may be
the last one that a worker takes.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import suppress
from datetime import timedelta
from typing import Any

from django.db.models import Count, Q, Sum
from django.db.models.functions import Now

from buckets.directory import DIVERGED, FENCED, FORMER, INCOMING
from buckets.models import Bucket, NamespaceEntry
from objects.maintenance import missing_rows
from objstore_core.base import failpoints
from objstore_core.base.errors import (
    CellUnavailable,
    InvalidBucketState,
    NoSuchBucket,
    OperationAborted,
    OperationNotImplemented,
    StoreError,
)
from objstore_core.base.observability import metrics
from objstore_core.base.version import (
    MIRROR_2,
)
from objstore_features.namespace import membership, reconcile
from objstore_features.namespace.directory import names, terms
from objstore_features.namespace.failover import leases
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import (
    comparison,
    copies,
    mirrors,
    roles,
    settings,
    settings_merge,
    tracking,
    verification,
)
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import Holding, Mirror, PendingItem
from objstore_features.namespace.transport import calls
from objstore_features.replication.models import Transfer

Purpose, State = Mirror.Purpose, Mirror.State

# How long each attempt of a move may refuse writes. With one fixed limit, a bucket under constant
# writes could never move over a slow link.
FENCES_S = (3.0, 3.0, 6.0, 12.0)
# It sets the fence only when no more than this is left to send.
_FENCE_ITEMS, _FENCE_BYTES = 100, 32 << 20
_CATCH_UP_S = 5.0
_INTERRUPTED = "The move was interrupted, and starts its last step again."
_BACKLOG = "The bucket was not switched yet, because its replication has a backlog."

FENCING = failpoints.declare(
    "namespace.fenced",
    point="move",
    doc="A moving bucket refuses writes; its last changes are unsent.",
)
CLOSED = failpoints.declare(
    "namespace.closed", point="move", doc="The former home is closed; the directory does not know."
)
SWITCHED = failpoints.declare(
    "namespace.switched", point="move", doc="The directory names the new home; the former does not."
)
REMOVING = failpoints.declare(
    "namespace.removing", point="move", doc="A part of the former home's copy is removed."
)


def steps(mirror: Mirror, timeouts: int) -> Iterator[None]:
    """`TimeoutError` if a move's last step is too slow, as it was `timeouts` times before."""
    here = membership.require()
    if not terms.check_history(here):
        raise CellUnavailable(f"The cell {mirror.cell} is unreachable. Try again later.")
    if mirror.purpose == Purpose.DROP:
        yield from _drop(here, mirror)
    elif not Bucket.objects.filter(pk=mirror.bucket_id).exists():
        mirror.delete()
    elif mirror.purpose == Purpose.STANDBY:
        yield from _follow(here, mirror)
    elif mirror.purpose == Purpose.MERGE:
        yield from _merge(here, mirror)
    elif mirror.purpose == Purpose.MOVE:
        yield from _move(here, mirror, FENCES_S[timeouts % len(FENCES_S)])


def _follow(here: Membership, mirror: Mirror) -> Iterator[None]:
    sender = Sender(here, mirror, mirror.cell, merges=False)
    yield from _send_all(sender)
    entry = NamespaceEntry.objects.filter(id=mirror.bucket_id, standby=mirror.cell)
    is_due = mirror.state == State.COPYING or not sender.is_standby or not entry.exists()
    if is_due and not sender.is_withheld:
        leased = leases.bind(here, mirror) if MIRROR_2 in sender.features else {}
        ticket = sender.target["ticket"]
        sender.call(copies.complete_standby, bucket_id=mirror.bucket_id, ticket=ticket, **leased)
        calls.call_directory(
            here, names.set_standby, **_identity(here, mirror), standby=mirror.cell
        )
        _set_state(mirror, State.FOLLOWING)
    _require_settings(sender)


def _merge(here: Membership, mirror: Mirror) -> Iterator[None]:
    """Afterwards the copy is an ordinary one, which its home brings up to date."""
    if not tracking.catch_up(_CATCH_UP_S):
        raise OperationAborted("An open transaction is holding up the change feed.")
    entry = NamespaceEntry.objects.filter(id=mirror.bucket_id).first()
    if entry is None:
        raise InvalidBucketState(
            "The bucket was deleted before this copy could be merged. Open the copy under another"
            " name with `objstore namespace resolve NAME --rename NEW_NAME`."
        )
    if entry.cell == here.cell:
        raise OperationAborted("This copy is about to become the home.")
    sender = Sender(here, mirror, entry.cell, merges=True)
    if roles.role_of(mirror.bucket_id) == DIVERGED:
        yield from _send_unmerged(sender)
    if roles.role_of(mirror.bucket_id) != DIVERGED:
        with suppress(OperationNotImplemented, NoSuchBucket):
            sender.call(copies.end_merging, bucket_id=mirror.bucket_id, cell=here.cell)
        Mirror.objects.filter(pk=mirror.pk, purpose=Purpose.MERGE).delete()


def _send_unmerged(sender: Sender) -> Iterator[None]:
    mirror = sender.mirror
    sender.target["unsent_since"] = (mirror.behind_since or mirror.created).isoformat()
    sender.begin()
    holdings = Holding.objects.filter(pk=mirror.bucket_id)
    holding = holdings.get()
    if MIRROR_2 in sender.features and (holding.sent_settings or holding.home_settings):
        sender.call(
            settings_merge.merge_settings,
            cell=sender.here.cell,
            theirs=sender.export_settings(),
            sent=holding.sent_settings,
            received=holding.home_settings,
        )
        holdings.update(sent_settings=None, home_settings=None, replication_deletes=None)
    yield from _send_all(sender)
    sender.require_all_rows()
    missing_rows.require_deletes_repeated(mirror.bucket_id)
    if not tracking.catch_up(_CATCH_UP_S):  # a check may just have repeated one
        raise OperationAborted("An open transaction is holding up the change feed.")
    with roles.locked(mirror.bucket_id) as (bucket, role):
        rows = Mirror.objects.filter(pk=mirror.pk, purpose=Purpose.MERGE, scan__isnull=True)
        if rows.exists() and role == DIVERGED and not sender.pending.exists():
            roles.set_role(bucket, INCOMING)


def _drop(here: Membership, mirror: Mirror) -> Iterator[None]:
    backed = NamespaceEntry.objects.filter(id=mirror.bucket_id, cell=here.cell)
    if backed.filter(Q(standby=mirror.cell) | Q(standby="", failed_from=mirror.cell)).exists():
        calls.call_directory(here, names.set_standby, **_identity(here, mirror), standby="")
    holding = Holding.objects.filter(pk=mirror.bucket_id).first()
    arguments = {"bucket_id": mirror.bucket_id, "epoch": holding and holding.epoch}
    while (
        mirror.cell in here.cells
        and Mirror.objects.filter(pk=mirror.pk, purpose=Purpose.DROP).exists()
    ):
        if calls.call(here, mirror.cell, copies.remove_copy.__name__, **arguments):
            break
        yield
    Mirror.objects.filter(pk=mirror.pk, purpose=Purpose.DROP).delete()


def _move(here: Membership, mirror: Mirror, fence_s: float) -> Iterator[None]:
    if mirror.state in (State.COPYING, State.FOLLOWING):
        if mirror.cell not in here.cells:
            mirror.delete()
            return
        with roles.locked(mirror.bucket_id) as (bucket, role):
            if role == FENCED:  # by a run that was killed
                roles.set_role(bucket, roles.HOME)
        sender = Sender(here, mirror, mirror.cell, merges=False)
        yield from _send_all(sender)
        _require_settings(sender)
        sender.require_all_rows()
        missing_rows.require_deletes_repeated(mirror.bucket_id)
        while not _is_nearly_done(sender):
            yield from _send_all(sender)
            yield
        _close(sender, fence_s)
        CLOSED.hit()
    if mirror.state == State.SWITCHING:
        _switch(here, mirror)
        yield
    if mirror.state == State.VERIFYING:
        yield from _verify(here, mirror)
    if mirror.state == State.REMOVING:
        while not roles.remove_some(mirror.bucket_id, (FORMER,)):
            REMOVING.hit()
            yield
        mirror.delete()


def _send_all(sender: Sender) -> Iterator[None]:
    sender.begin()
    yield from comparison.steps(sender)
    if (failed := sender.pending.exclude(last_error="").order_by("id").first()) is not None:
        raise InvalidBucketState(f"{failed.key!r} cannot be sent: {failed.last_error}")


def _require_settings(sender: Sender) -> None:
    if sender.missing:
        raise InvalidBucketState(f"The cell {sender.cell} lacks {', '.join(sender.missing)}.")
    if sender.ties:
        raise InvalidBucketState(
            f"A copy in {sender.cell} would not behave like the bucket: {'; '.join(sender.ties)}."
        )


def _is_nearly_done(sender: Sender) -> bool:
    if not tracking.catch_up(_CATCH_UP_S):
        raise OperationAborted("An open transaction is holding up the change feed.")
    left = sender.pending.aggregate(items=Count("id"), bytes=Sum("size", default=0))
    return bool(left["items"] <= _FENCE_ITEMS and left["bytes"] <= _FENCE_BYTES)


def _close(sender: Sender, fence_s: float) -> None:
    """Refuse writes, send the rest, and stop being the home. `TimeoutError` after `fence_s`."""
    mirror = sender.mirror
    # Once closed, the bucket stays so until the directory answers.
    calls.call_directory(sender.here, names.confirm_home, **_identity(sender.here, mirror))
    with roles.locked(mirror.bucket_id) as (bucket, role):
        if role != roles.HOME:
            raise OperationAborted("The bucket's home has changed meanwhile.")
        fence, fenced_at = roles.set_role(bucket, FENCED), time.monotonic()
        # The same deadline ends the fence of a worker that has died or hangs.
        until = Now() + timedelta(seconds=fence_s)
        Mirror.objects.filter(pk=mirror.pk).update(fenced_until=until)
    try:
        FENCING.hit()
        _send_the_rest(sender, fenced_at + fence_s)
        missing_rows.require_deletes_repeated(mirror.bucket_id)
        with roles.locked(mirror.bucket_id) as (bucket, _):
            ready = Mirror.objects.filter(pk=mirror.pk, purpose=Purpose.MOVE, scan__isnull=True)
            if not (roles.has_fence(bucket.id, fence) and ready.update(state=State.SWITCHING)):
                raise OperationAborted(_INTERRUPTED)
            roles.set_role(bucket, FORMER)
        mirror.state = State.SWITCHING
    except BaseException as error:
        is_late = time.monotonic() >= fenced_at + fence_s or not roles.has_fence(bucket.id, fence)
        roles.lift_fence(mirror.bucket_id, fence)
        if is_late and isinstance(error, StoreError) and error.message != _BACKLOG:
            raise TimeoutError from error
        raise
    finally:
        metrics.namespace_fence.observe(time.monotonic() - fenced_at)


def _send_the_rest(sender: Sender, deadline: float) -> None:
    """The bucket's replication must be up to date too, since its backlog stays behind."""
    backlog = Transfer.objects.filter(link__bucket_id=sender.mirror.bucket_id)
    while (left_s := deadline - time.monotonic()) > 0:
        sender.timeout_s, is_replicated = left_s, not backlog.exists()
        if not tracking.catch_up(left_s):
            break
        if sender.pending.exclude(kind=PendingItem.SETTINGS).exists():
            sender.send_batch()
        elif is_replicated:
            # The last settings, and proof that the copy is still the same one.
            sender.begin(is_final=True)
            _require_settings(sender)
            return
        else:
            time.sleep(0.05)
    if backlog.exists():
        raise OperationAborted(_BACKLOG)
    raise TimeoutError


def _switch(here: Membership, mirror: Mirror) -> None:
    identity = _identity(here, mirror)
    entry = calls.call_directory(here, names.hand_over, **identity, to=mirror.cell)
    SWITCHED.hit()
    calls.call_directory(here, reconcile.announce_homes, names=[mirror.bucket_name])
    with roles.locked(mirror.bucket_id) as (bucket, role):
        if (
            role != FORMER
            or not Mirror.objects.filter(pk=mirror.pk, state=State.SWITCHING).exists()
        ):
            raise OperationAborted("Another run has finished the switch.")
        if entry and entry["cell"] == here.cell and entry["epoch"] > identity["epoch"]:
            raise OperationAborted("This copy is about to become the home again.")
        if entry is None or entry["id"] != str(bucket.id) or entry["cell"] == here.cell:
            # A new directory has not heard of the bucket yet, or the other cell was removed.
            roles.set_role(bucket, roles.HOME)
            _set_state(mirror, State.COPYING)
        elif entry["cell"] != mirror.cell or mirror.keeps_copy:
            roles.diverge(NamespaceEntry(id=bucket.id, cell=entry["cell"], epoch=entry["epoch"]))
            mirror.state = State.COPYING
        else:
            settings.suspend(bucket)
            Holding.objects.filter(pk=bucket.id).update(epoch=entry["epoch"], home=mirror.cell)
            Mirror.objects.filter(bucket_id=bucket.id, purpose=Purpose.STANDBY).delete()
            Mirror.objects.filter(pk=mirror.pk).update(scan=tracking.FROM_THE_START)
            _set_state(mirror, State.VERIFYING)


def _verify(here: Membership, mirror: Mirror) -> Iterator[None]:
    entry = NamespaceEntry.objects.filter(id=mirror.bucket_id).first()
    if entry is None:
        raise InvalidBucketState(
            "The bucket was deleted or forgotten before its move was verified. Open this copy"
            " with `objstore namespace resolve NAME --open`, or remove it with `--discard`."
        )
    # The new home may have failed over to its standby since.
    home = mirror.cell if entry.cell == here.cell else entry.cell
    sender, rows = Sender(here, mirror, home, merges=True), Mirror.objects.filter(pk=mirror.pk)
    sender.begin()
    # These are the changes of the switch itself. Only what is found missing is sent from here on.
    tracking.record_changes()
    sender.pending.delete()
    position = rows.values_list("scan", flat=True).get()
    while position is not None:
        position = verification.verify_page(sender, position)
        rows.update(scan=position)
        yield
    sender.require_all_rows()
    sender.send_missed_deletes()
    position = comparison.reads_since(mirror.created)
    while position := comparison.send_side_table(sender, position):
        pass
    sender.call(copies.end_watching, bucket_id=mirror.bucket_id, cell=here.cell)
    _set_state(mirror, State.REMOVING)


def _identity(here: Membership, mirror: Mirror) -> dict[str, Any]:
    named = {"name": mirror.bucket_name, "bucket_id": mirror.bucket_id, "cell": here.cell}
    return named | {"epoch": mirrors.epoch_of(mirror.bucket_id)}


def _set_state(mirror: Mirror, state: str) -> None:
    Mirror.objects.filter(pk=mirror.pk, purpose=mirror.purpose).update(state=state)
    mirror.state = state
