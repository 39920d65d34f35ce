"""Compares the drives' history marks with the database, advances them, and permits removals.

The health loop calls this with the answers of each poll, and a clean stop once more.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any
from uuid import UUID

import msgspec
from psycopg.types.json import Jsonb

from objstore_core.base.clock import monotonic
from objstore_core.base.config import Config
from objstore_core.base.db.pools import MISC, Lanes
from objstore_core.base.errors import QuorumNotMet, StoreError
from storage_nodes.formats.shard_name import NUMBERS_OF_A_YEAR, JournalName
from storage_nodes.node.history_mark import PERMISSION_S, Mark, MarkRequest
from storage_nodes.node.keyfile import load
from storage_nodes.stores.http import HttpNode, HttpShardStore

log = logging.getLogger(__name__)

# Each new mark costs a drive two fsyncs.
ADVANCE_EVERY_S = 2.0
_COMPARE = "SELECT history_compare(%s)"
_COVERS = "SELECT history_covers(%s)"
# A request fails if the mark has changed meanwhile, and the next round reads the marks back.
_MARKING_ROUNDS = 4
# `mark_ahead` takes the first drives, and spares those that are in doubt for a reason of their own.
_NODES_UP = """
SELECT name, address FROM node n WHERE state <> 'down'
 ORDER BY EXISTS (SELECT FROM drive d JOIN drive_coverage c ON c.drive_id = d.id
                   WHERE d.node_id = n.id AND c.state <> 'covered'), id
"""
# Drives that missed a recovery. Their marks alone never stop the store; see `history_compare`.
_MISSED_A_RECOVERY = """
c.state <> 'covered' AND c.has_newer_rules IS NOT TRUE
AND (c.journal_number IS NOT NULL OR c.lineage IS NOT NULL)
"""
_ANY_MISSED_A_RECOVERY = f"""
SELECT d.id FROM drive_coverage c JOIN drive d ON d.id = c.drive_id
 WHERE d.state <> 'removed' AND {_MISSED_A_RECOVERY} LIMIT 1
"""
# `history_current` also takes the lock that keeps a comparison from overwriting this.
_ASSUME_NEWER_RULES = f"""
UPDATE drive_coverage c SET has_newer_rules = true FROM history_current() h, drive d
 WHERE d.id = c.drive_id AND d.uuid = ANY (%s::uuid[])
   AND c.history = h.id AND c.state = 'ahead' AND {_MISSED_A_RECOVERY}
"""
_LAST_REQUEST_TIMEOUT_S = 2.0


class _Verdict(msgspec.Struct):
    mark: Mark
    may_remove: bool
    covered: set[UUID]
    unverified: dict[UUID, int]
    is_in_doubt: bool = False


class Marker:
    """Belongs to one event loop."""

    def __init__(self, lanes: Lanes) -> None:
        self._lanes = lanes
        self._advanced_at = 0.0
        self._is_in_doubt = False
        # Whether every drive had the current mark and permission in the last round.
        self.is_settled = False
        # A drive that hangs must hold up neither the other drives nor the next poll.
        self._sending: dict[UUID, asyncio.Task[None]] = {}

    async def round(self, answers: Sequence[tuple[HttpNode, Any]]) -> None:
        """`answers` are those of `HttpNode.drives`."""
        drives = {
            UUID(line["uuid"]): (node, line)
            for node, answer in answers
            for line in answer["drives"]
            if line["uuid"] and line["state"] != "gone"
        }
        seen = {
            uuid: {"uuid": str(uuid), "mark": line.get("mark"), "takes_marks": _takes_marks(line)}
            for uuid, (_, line) in drives.items()
        }
        verdict = await self._compare(seen)
        if returned := verdict.unverified.keys() & drives.keys():
            for uuid in returned:
                store = HttpShardStore(uuid, drives[uuid][0])
                seen[uuid]["has_newer_journal"] = await _has_newer_journal(
                    store, verdict.unverified[uuid]
                )
            verdict = await self._compare(seen)
        if verdict.is_in_doubt and not self._is_in_doubt:
            log.error("Collection is held: drives may have newer data; see `objstore status`")
        self._is_in_doubt = verdict.is_in_doubt
        self.is_settled = not any(
            _needs_news(uuid, line, verdict, True) for uuid, (_, line) in drives.items()
        )
        is_due = monotonic() - self._advanced_at >= ADVANCE_EVERY_S
        self._sending = {uuid: task for uuid, task in self._sending.items() if not task.done()}
        for uuid, (node, line) in drives.items():
            if uuid not in self._sending and _needs_news(uuid, line, verdict, is_due):
                self._advanced_at = monotonic()
                self._sending[uuid] = asyncio.create_task(_send(node, uuid, line, verdict))

    async def wait_until_sent(self) -> None:
        await asyncio.gather(*self._sending.values())

    async def close(self) -> None:
        for task in self._sending.values():
            task.cancel()
        await asyncio.gather(*self._sending.values(), return_exceptions=True)

    async def _compare(self, seen: dict[UUID, dict[str, Any]]) -> _Verdict:
        [(found,)] = await self._lanes.fetch(
            MISC, _COMPARE, (Jsonb(list(seen.values())),), writes=True
        )
        return msgspec.convert(found, _Verdict)


async def mark_drives(settings: Config) -> None:
    """Bring the marks up to date now. A node that does not answer keeps its earlier ones."""
    async with _answering_nodes(settings) as (lanes, heard):
        if heard:
            marker = Marker(lanes)
            try:
                await marker.round(heard)
                await marker.wait_until_sent()
            finally:
                await marker.close()


async def mark_ahead(settings: Config, mark: Mark, enough: int) -> None:
    """Give the drives a mark that the database lacks. Raises `QuorumNotMet` if too few have it.

    With `enough` of 1, only one drive gets it. The mark of any other history that the database
    lacks stays.
    """
    for _ in range(_MARKING_ROUNDS):
        shown, unmarked = 0, []
        async with _answering_nodes(settings) as (lanes, heard):
            for node, line in ((node, line) for node, answer in heard for line in answer["drives"]):
                if not line["uuid"] or line["state"] == "gone" or not _takes_marks(line):
                    continue
                uuid, seen = UUID(line["uuid"]), line["mark"]
                if not seen or (await lanes.fetch(MISC, _COVERS, (Jsonb(seen),)))[0][0]:
                    unmarked.append((node, uuid, line))
                elif seen["lineage"] == (mark.lineage and str(mark.lineage)):
                    shown += 1
            for node, uuid, line in unmarked if enough > 1 else unmarked[: 0 if shown else 1]:
                await _send(node, uuid, line, _Verdict(mark, False, {uuid}, {}))
        if shown >= enough:
            return
    raise QuorumNotMet("Too few drives have taken the mark of the newer data.")


async def require_merge(settings: Config, mark: Mark) -> None:
    """Make the store refuse requests until it has merged the changes that this mark stands for.

    Two marks usually do that. A drive that missed a recovery is judged by its own journal instead,
    which lacks these changes, so the verdict is recorded for it. Repeat this after `QuorumNotMet`.
    """
    async with AsyncExitStack() as stack:
        lanes = Lanes(settings.database, misc=1, name="objstore marks")
        stack.push_async_callback(lanes.close)
        if not await lanes.fetch(MISC, _ANY_MISSED_A_RECOVERY):
            await mark_ahead(settings, mark, 2)
            return
        try:
            await mark_ahead(settings, mark, 2)
        finally:
            # Other drives may keep the marks of another journal, until a merge has taken it in.
            await _assume_newer_rules(settings)
        if not (await lanes.fetch(MISC, "SELECT history_is_outdated()"))[0][0]:
            raise QuorumNotMet("Too few drives show the newer data yet.")


async def _assume_newer_rules(settings: Config) -> None:
    """Spares drives with a damaged or unmergeable mark, which no automatic merge would release."""
    await mark_drives(settings)
    async with _answering_nodes(settings) as (lanes, heard):
        lines = [line for _, answer in heard for line in answer["drives"] if line.get("mark")]
        drives = [line["uuid"] for line in lines if line["mark"]["position"] > 0]
        await lanes.fetch(MISC, _ASSUME_NEWER_RULES, (drives,), writes=True)


@asynccontextmanager
async def _answering_nodes(
    settings: Config,
) -> AsyncIterator[tuple[Lanes, list[tuple[HttpNode, Any]]]]:
    secret = load(settings.nodes.key_file).secret
    async with AsyncExitStack() as stack:
        lanes = Lanes(settings.database, misc=1, name="objstore marks")
        stack.push_async_callback(lanes.close)
        nodes = {
            name: HttpNode(address, secret=secret, timeout_s=_LAST_REQUEST_TIMEOUT_S)
            for name, address in await lanes.fetch(MISC, _NODES_UP)
        }
        for node in nodes.values():
            stack.push_async_callback(node.close)
        answers = await asyncio.gather(*(_ask(node, name) for name, node in nodes.items()))
        yield lanes, [pair for pair in zip(nodes.values(), answers, strict=True) if pair[1]]


async def may_remove(name: str, address: str, secret: bytes) -> bool | None:
    """Whether any drive of that node still has permission; None if it does not answer."""
    node = HttpNode(address, secret=secret, timeout_s=_LAST_REQUEST_TIMEOUT_S)
    try:
        if (answer := await _ask(node, name)) is None:
            return None
    finally:
        await node.close()
    return any(_takes_marks(line) and line["may_remove_s"] != 0 for line in answer["drives"])


async def _ask(node: HttpNode, name: str) -> Any | None:
    try:
        return await node.drives(name)
    except StoreError:
        return None


def _takes_marks(line: dict[str, Any]) -> bool:
    """An earlier release has no marks, and a fenced drive neither writes nor removes anything."""
    return "mark" in line and line["state"] != "fenced"


def _needs_news(uuid: UUID, line: dict[str, Any], verdict: _Verdict, is_due: bool) -> bool:
    if not _takes_marks(line):
        return False
    permitted_s = line["may_remove_s"]
    if uuid not in verdict.covered:
        return bool(permitted_s != 0)
    mark = msgspec.convert(line["mark"], Mark | None)
    if mark is None or mark.history != verdict.mark.history or (is_due and mark != verdict.mark):
        return True
    return bool(permitted_s < PERMISSION_S / 2 if verdict.may_remove else permitted_s > 0)


async def _send(node: HttpNode, uuid: UUID, line: dict[str, Any], verdict: _Verdict) -> None:
    new = verdict.mark if uuid in verdict.covered else None
    seen = msgspec.convert(line["mark"], Mark | None)
    body = MarkRequest(seen=seen, mark=new, may_remove=verdict.may_remove)
    try:
        await node.ask(
            "POST",
            f"/drives/{uuid}/mark",
            operation="mark",
            subject=str(uuid),
            body=msgspec.json.encode(body),
        )
    except StoreError as error:
        log.debug("Failed to mark a drive", extra={"drive": str(uuid), "why": str(error)})


async def _has_newer_journal(store: HttpShardStore, known: int) -> bool | None:
    """None if the drive cannot be listed."""
    try:
        return any([is_unknown(name, known) async for name in store.journal_names()])
    except StoreError:
        return None


def is_unknown(name: JournalName, known: int) -> bool:
    """Whether the file is newer than those that a recovery knew, which went on a year above."""
    return known < name.number <= known + NUMBERS_OF_A_YEAR
