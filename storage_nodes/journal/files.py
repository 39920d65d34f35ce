"""Files of the journal on the cluster's drives: several copies, zones apart.

Here: which drives, writing all copies at once, listing, copying, trashing. Not here: what is in
them (`journal_format`, the `journal` family), reading them without nodes (`manage.py rebuild`).

Four copies, one more than coded data may lose: any three drives may be gone, and the journal is
still whole. A file is immutable once published; its name has a random number nobody else draws.
"""

import asyncio
import logging
import secrets
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import TypeVar
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import (
    BadFormat,
    QuorumNotMet,
    ShardCorrupt,
    ShardMissing,
    StoreError,
)
from objstore_core.base.wording import counted
from storage_nodes.cluster.fleet import Avoided
from storage_nodes.cluster.placement import Candidate, place_stably
from storage_nodes.formats.shard_name import CONTINUATION, NUMBERS_OF_A_YEAR, JournalName
from storage_nodes.journal.format import Decoder
from storage_nodes.policy import policy
from storage_nodes.stores.base import Buffer, Purpose, ShardFile, ShardStore
from storage_nodes.write.fanout import Fanout, Step

log = logging.getLogger("journal.files")

COPIES = policy("rep-4")
# Copies that must be durable before the journal counts them, on a cluster that has as many drives.
ENOUGH = 3
# Once so many have done a step, the others are waited for so much longer.
GRACE_S = 5.0
A_YEAR = NUMBERS_OF_A_YEAR
_PIECE = 4 << 20
# What a drive has taken is made durable this often: one flush of a whole snapshot would take longer
# than any drive is waited for.
SYNC_EVERY = 32 << 20
# What may be wrong with one drive; the others carry on.
TROUBLE = (StoreError, OSError)

Result = TypeVar("Result")
Stores = Mapping[int, ShardStore]


def new_attempt() -> int:
    """What tells rival files of one number apart."""
    return secrets.randbits(64)


def new_continuation(number: int) -> JournalName:
    return JournalName(number, CONTINUATION << 32 | secrets.randbits(32), "jrn")


def drives_for(
    writable: Sequence[Candidate], cluster: UUID, *, silent: Sequence[Candidate] = ()
) -> list[int]:
    """The drives of the journal: always the same ones, for as long as they are well.

    Spread over all drives, the loss of any few would cost some file all its copies; kept together,
    only the loss of these would. The `silent` take the places for which there are no others: until
    the cluster gives them up, they count among the drives of which ENOUGH must take a file.
    """
    chosen = place_stably(writable, COPIES, cluster)
    return chosen + place_stably(silent, COPIES, cluster)[: COPIES.width - len(chosen)]


class Writing:
    """One file being written to several drives. One that fails, or lets those wait that are enough,
    is left out: `on_bad` is told, and what it was doing ends without us.
    """

    def __init__(
        self,
        name: JournalName,
        files: Mapping[int, ShardFile],
        *,
        enough: int,
        on_bad: Callable[[int], None],
    ) -> None:
        self.length = 0
        self._name = name
        self._drives = list(files)
        self._enough = enough
        self._on_bad = on_bad
        self._fanout = Fanout(
            list(files.values()), quorum=enough, grace_s=GRACE_S, on_bad=self._leave_out
        )
        self._unsynced = 0

    @classmethod
    async def begin(
        cls,
        stores: Stores,
        drives: Sequence[int],
        name: JournalName,
        avoided: Avoided | None = None,
        enough: int = ENOUGH,
        *,
        purpose: Purpose = "shard",
    ) -> "Writing":
        """QuorumNotMet when too few drives take it. Those that fail are added to `avoided`."""
        known = [drive for drive in drives if drive in stores]
        enough = max(1, min(enough, len(drives)))
        avoided = avoided or Avoided()

        async def create(drive: int) -> ShardFile:
            return await stores[drive].create(name, purpose=purpose)

        began = clock.monotonic()
        made = await _each(known, create, name, enough=enough)
        # A node that is still starting refuses at once, and must get files as soon as it serves.
        avoid = avoided.add_briefly if clock.monotonic() - began < GRACE_S / 2 else avoided.add
        for drive in set(known) - set(made):
            avoid(drive)
        writing = cls(name, made, enough=enough, on_bad=avoided.add)
        if len(made) < enough:
            too_few = writing._too_few()
            await writing.abandon()
            raise too_few
        return writing

    async def append(self, pieces: Sequence[Buffer]) -> None:
        """The next bytes, to every drive."""
        at = self.length
        size = sum(map(len, pieces))
        self._unsynced += size
        is_time = self._unsynced >= SYNC_EVERY

        async def write(_: int, file: ShardFile) -> None:
            await file.write(at, pieces, sync=is_time)

        await self._do(write)
        self.length += size
        if is_time:
            self._unsynced = 0

    async def publish(self) -> list[int]:
        """Durable under its name on the drives told; one that is late may follow."""

        async def publish(_: int, file: ShardFile) -> None:
            await file.publish()

        await self._do(publish)
        return sorted(self._drives[index] for index in self._fanout.live)

    async def abandon(self) -> None:
        """Nothing is left of it."""
        await self._fanout.abandon()

    async def _do(self, step: Step) -> None:
        try:
            await self._fanout.run(step)
        except QuorumNotMet:
            too_few = self._too_few()
            await self.abandon()
            raise too_few from None

    def _leave_out(self, index: int, why: str) -> None:
        _say_without(self._drives[index], self._name, why)
        self._on_bad(self._drives[index])

    def _too_few(self) -> QuorumNotMet:
        wanted, took = counted(self._enough, "drive"), len(self._fanout.live)
        return QuorumNotMet(f"The journal needs {wanted}, but {took} accepted the write.")


async def write(
    stores: Stores,
    drives: Sequence[int],
    name: JournalName,
    pieces: Iterable[Buffer],
    avoided: Avoided | None = None,
    enough: int = ENOUGH,
) -> list[int]:
    """A whole file; the drives it is durable on."""
    writing = await Writing.begin(stores, drives, name, avoided, enough)
    await writing.append(list(pieces))
    return await writing.publish()


async def listed(stores: Stores, silent: set[int] | None = None) -> dict[JournalName, set[int]]:
    """Every journal file of the drives that answer, and where it is. `silent` gets the others."""
    found: dict[JournalName, set[int]] = {}
    answers = await _each(list(stores), _names_on(stores), "list")
    if silent is not None:
        silent.update(stores.keys() - answers.keys())
    for drive, listing in answers.items():
        for name in listing:
            found.setdefault(name, set()).add(drive)
    return found


async def last_number(stores: Stores) -> int:
    """A number no file's is above. QuorumNotMet when no drive tells its files.

    Where so many drives are silent that a newer file may be on them alone, the answer is above all
    that could have been written since the newest that is known.
    """
    answers = await _each(list(stores), _names_on(stores), "list")
    if not answers:
        raise QuorumNotMet("Journal files could not be listed on any drive.")
    newest = max((name.number for names in answers.values() for name in names), default=0)
    is_sure = len(stores) - len(answers) < min(ENOUGH, len(stores))
    return newest if is_sure else newest + A_YEAR


async def trash(stores: Stores, name: JournalName, drives: Iterable[int]) -> None:
    """Take a file away where it can be; what stays is found by the next listing."""
    for drive in drives:
        with suppress(*TROUBLE):
            await stores[drive].trash(name)


async def copy(
    stores: Stores, name: JournalName, held: Iterable[int], target: int, *, replace: bool = False
) -> tuple[bool, set[int]]:
    """Copy a file to one more drive, from a holder whose copy verifies.

    Returns whether that succeeded, and the holders whose copies turned out corrupt or missing.
    """
    bad: set[int] = set()
    readable = [drive for drive in held if drive in stores and target in stores]
    # A second source tells a failing source from a failing target. Hung drives come last.
    failures = 0
    for source in sorted(readable, key=lambda drive: (stores[drive].is_silent, drive)):
        try:
            await _copy(stores[source], stores[target], name, replace)
        except ShardCorrupt, ShardMissing, BadFormat:
            bad.add(source)
        except TROUBLE as why:
            _say_without(target, name, str(why))
            failures += 1
            if failures == 2 or stores[target].is_silent:
                break
        else:
            return True, bad
    return False, bad


def _names_on(stores: Stores) -> Callable[[int], Awaitable[list[JournalName]]]:
    async def names(drive: int) -> list[JournalName]:
        return [name async for name in stores[drive].journal_names()]

    return names


async def _copy(source: ShardStore, target: ShardStore, name: JournalName, replace: bool) -> None:
    reader = await source.open(name)
    try:
        file = await target.create(name, purpose="shard", size_bytes=reader.size)
        try:
            decoder, at, synced = Decoder(reader.size), 0, 0
            while piece := await reader.read(at, _PIECE):
                for _ in decoder.feed(piece):
                    pass
                is_time = at + len(piece) - synced >= SYNC_EVERY
                await file.write(at, [piece], sync=is_time)
                at += len(piece)
                synced = at if is_time else synced
            decoder.finish()
            await file.publish(replace=replace)
        except BaseException:
            with suppress(*TROUBLE):
                await file.abandon()
            raise
    finally:
        await reader.close()


async def _each(
    drives: Sequence[int],
    work: Callable[[int], Awaitable[Result]],
    what: object,
    *,
    enough: int | None = None,
) -> dict[int, Result]:
    """Do it for every drive at once; the results of those where it did not fail. Once `enough` have
    done it, others are given up that let them wait.
    """
    running = {asyncio.ensure_future(work(drive)): drive for drive in drives}
    done: dict[int, Result] = {}
    try:
        while running:
            grace_s = GRACE_S if enough is not None and len(done) >= enough else None
            ready, _ = await asyncio.wait(
                running, timeout=grace_s, return_when=asyncio.FIRST_COMPLETED
            )
            for task in ready:
                drive = running.pop(task)
                try:
                    done[drive] = task.result()
                except TROUBLE as why:
                    _say_without(drive, what, str(why))
            if not ready:
                for drive in running.values():
                    _say_without(drive, what, "slower than the other drives")
                break
    finally:
        for task in running:
            task.cancel()
    return done


def _say_without(drive: int, what: object, why: str) -> None:
    said = {"drive": drive, "file": str(what), "why": why}
    log.warning("Journal skipped a drive", extra=said)
