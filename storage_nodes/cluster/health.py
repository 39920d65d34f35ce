"""How nodes and drives are: asked each second, written down, and acted on.

Here: the loop that polls every node, marks drives as gone and owes the repair of what they held.
Not here: what the node finds (its `slot`), the repair itself (a job).

A drive is gone when its node has found its identity missing for `gone_after_s` without a break, as
seen by this process: a late start of the loop condemns nothing. A node that does not answer is
down; its drives are given much longer, because daemons and hosts restart. When no node at all
answers, the fault is taken to be on this side, and nothing is concluded.
Any number of loops may run: all they write is idempotent, and none condemns a node that another
hears.
"""

import asyncio
import logging
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

import psycopg
from psycopg.types.json import Jsonb

from objstore_core.base.clock import monotonic
from objstore_core.base.config import Config, config
from objstore_core.base.db.pools import MISC, Lanes
from objstore_core.base.errors import StoreError
from objstore_core.base.version import features_of
from storage_nodes.cluster.marking import Marker
from storage_nodes.cluster.replacement import REPLACED
from storage_nodes.node.keyfile import NodeKey, load
from storage_nodes.stores.http import HttpNode

log = logging.getLogger(__name__)
_ASK_WITHIN_S = 3.0
# Polls a node may miss before it is called down.
_MISSES = 3
# How many times longer than a drive a node may be away before its drives are given up.
NODE_PATIENCE = 60
# Segments looked at in one statement, and how long a round does so: nodes wait to be asked.
_OWE_AT_ONCE = 5000
_OWE_FOR_S = 0.3
# Repairs are owed again now and then: a segment sealed meanwhile may name a drive long gone.
_OWE_EVERY_S = 60.0
_RETRY_S = 1.0
# Between rounds that took longer than their turn.
_PAUSE_S = 0.05

# A node that is down and has only removed drives is not asked again until it gets a drive.
_NODES = """
    SELECT n.id, n.name, n.address, coalesce(array_agg(d.id) FILTER (WHERE d.id IS NOT NULL), '{}'),
           coalesce(array_agg(d.uuid::text) FILTER (WHERE d.id IS NOT NULL), '{}'), n.last_seen,
           coalesce(array_agg(d.path) FILTER (WHERE d.id IS NOT NULL), '{}'),
           (SELECT jsonb_object_agg(uuid, jsonb_build_array(id, last_mark)) FROM drive
             WHERE node_id = n.id AND state <> 'removed' AND last_mark IS NOT NULL), n.features
      FROM node n LEFT JOIN drive d ON d.node_id = n.id AND d.state NOT IN ('gone', 'removed')
     WHERE n.state <> 'down'
        OR (SELECT bool_and(state = 'removed') FROM drive WHERE node_id = n.id) IS NOT TRUE
     GROUP BY n.id ORDER BY n.id
"""
_SEEN = "SELECT node_seen(%s, %s, %s)"
_ROLLED_BACK = "SELECT 1 WHERE scrub_if_rolled_back(%s, %s, %s)"
_FEATURES = "UPDATE node SET features = %s WHERE id = %s RETURNING id"
_DOWN = "UPDATE node SET state = 'down' WHERE id = %s AND state <> 'down' RETURNING id"
_GONE = "SELECT drives_gone(%s, %s)"
_OWE = "SELECT owe_repairs(%s, %s)"
_LOST = "SELECT id FROM drive WHERE state IN ('gone', 'removed')"
_REMOVE_REPLACED = """
    UPDATE drive d SET state = 'removed', reason = %s
     WHERE state = 'gone'
       AND EXISTS (SELECT FROM drive new WHERE new.state = 'active'
                      AND (new.node_id, new.path) = (d.node_id, d.path))
       AND NOT EXISTS (SELECT FROM segment WHERE state <> 'dead' AND drives @> ARRAY[d.id])
       AND NOT EXISTS (SELECT FROM drive_coverage WHERE drive_id = d.id AND state <> 'covered')
    RETURNING id
"""
# A node counts as up from its registration on, so its first answer is a change as well.
_TOPOLOGY = """
    SELECT d.id, d.weight, d.group_name, n.id, n.zone_id, n.last_seen IS NULL
      FROM drive d JOIN node n ON n.id = d.node_id WHERE d.state = 'active' AND n.state = 'up'
"""
_REBALANCE = """
    SELECT owe('rebalance', '', 0, NULL, '{"full": true}') WHERE EXISTS (SELECT FROM segment)
"""
_TEND_JOURNAL = "SELECT owe('journal', 'tend') WHERE EXISTS (SELECT FROM journal_state)"
_REVIEW_POLICY = """SELECT owe('default_policy', '', 0, NULL, '{"full": true}')"""
# Everything in the database that a round acts on, and separately the observers' heartbeats.
_FINGERPRINT = """
    SELECT md5(concat(
               pg_postmaster_start_time(), (SELECT s FROM journal_state s),
               (SELECT xid FROM change ORDER BY xid DESC, id DESC LIMIT 1),
               ARRAY(SELECT (id, state, restarting_until > now()) FROM node ORDER BY id),
               ARRAY(SELECT (id, state) FROM drive ORDER BY id),
               (SELECT now() FROM copy_hold LIMIT 1),  -- any round may have to end it
               ARRAY(SELECT c FROM drive_coverage c ORDER BY drive_id))),
           (SELECT max(last_seen) FROM node)
"""
# While nothing changes, the answers are recorded only this often. Status allows 15 s.
RECORD_EVERY_S = 8.0
_LEAST = UUID(int=0)
# Set when a node or a drive changes its state, or the database fails, so that status is checked.
changed = threading.Event()


@dataclass
class Heartbeats:
    """Shared with the dispatcher's thread, which pauses them while a single host is idle."""

    are_paused: bool = False
    # When every node last answered with all its drives, on the monotonic clock.
    all_answered_at: float = float("-inf")


heartbeats = Heartbeats()


@dataclass(frozen=True, slots=True)
class _Node:
    id: UUID
    name: str
    address: str
    drives: dict[str, int]  # identity -> drive id, of those not given up
    last_seen: datetime | None  # by any observer
    paths: dict[int, str]
    # By identity: the drive's id, and its mark from before the node was asked.
    marks: dict[str, tuple[int, dict[str, Any]]]
    features: list[str] | None


class Health:
    """One observer. Belongs to one event loop."""

    def __init__(self, lanes: Lanes, settings: Config, key: NodeKey) -> None:
        self._lanes = lanes
        self._marker = Marker(lanes)
        self._gone_after_s = settings.nodes.gone_after_s
        self._secret = key.secret
        self._nodes: dict[str, HttpNode] = {}
        self._away_since: dict[int, float] = {}
        self._silent_since: dict[UUID, float] = {}
        self._misses: dict[UUID, int] = {}
        self._seen_before: dict[UUID, datetime | None] = {}  # `last_seen` when the silence began
        self._is_deaf = False
        self._lost: set[int] = set()  # drives given up, here or by an operator
        self._topology: set[tuple[Any, ...]] = set()
        self._owe_at = 0.0
        self._owe_after: UUID | None = None  # the segment up to which repairs are owed; None: all
        self._listed: list[_Node] = []
        self._fingerprint: tuple[Any, ...] = ()
        self._summary: list[Any] = []
        self._states: list[Any] = []
        self._record_at = 0.0
        self._written: dict[UUID, list[Any]] = {}
        self._has_skipped = False

    async def poll(self) -> None:
        """A `round`, unless the database and every node say what they said in the last one.

        Another observer's heartbeat counts as a change: it may be missing a node that we hear.
        """
        [found] = await self._lanes.fetch(MISC, _FINGERPRINT)
        is_same = found == self._fingerprint and monotonic() < self._record_at
        self._fingerprint = ()
        if self._has_skipped and not heartbeats.are_paused:
            is_same = self._has_skipped = False
        if not is_same or not self._is_settled():
            await self.round()
        else:
            answers = await asyncio.gather(*map(self._ask, self._listed))
            if _summarize(answers) == self._summary:
                self._fingerprint = found
                return
            await self._record(self._listed, answers)
        [(_, own_heartbeat)] = await self._lanes.fetch(MISC, _FINGERPRINT)
        self._fingerprint = found[0], own_heartbeat

    @property
    def hears_all(self) -> bool:
        """Whether no node or drive was missing in the last poll."""
        return not (self._is_deaf or self._misses or self._away_since)

    def _is_settled(self) -> bool:
        return self._marker.is_settled and self.hears_all and not self._owe_after

    async def round(self) -> None:
        """Ask every node, write down what it says, and owe what follows."""
        rows = await self._lanes.fetch(MISC, _NODES)
        nodes = [
            _Node(
                row[0],
                row[1],
                row[2],
                dict(zip(row[4], row[3], strict=True)),
                row[5],
                dict(zip(row[3], row[6], strict=True)),
                row[7] or {},
                row[8],
            )
            for row in rows
        ]
        await self._record(nodes, await asyncio.gather(*(self._ask(node) for node in nodes)))

    async def _record(self, nodes: list[_Node], answers: list[Any]) -> None:
        states = [answer and [line["state"] for line in answer["drives"]] for answer in answers]
        if states != self._states:
            self._states = states
            changed.set()
        self._listed, self._summary = nodes, _summarize(answers)
        self._record_at = monotonic() + RECORD_EVERY_S
        if any(answer is not None for answer in answers):
            self._is_deaf = False
            for node, answer in zip(nodes, answers, strict=True):
                await self._notice_roll_backs(node, answer["drives"] if answer else ())
            asked = zip((self._nodes[node.address] for node in nodes), answers, strict=True)
            await self._marker.round([(node, answer) for node, answer in asked if answer])
            for node, answer in zip(nodes, answers, strict=True):
                await self._write_down(node, answer)
        elif nodes:
            self._hear_nobody(nodes)
        await self._forget(nodes)
        lost = {drive_id for (drive_id,) in await self._lanes.fetch(MISC, _LOST)}
        if lost - self._lost or (self._owe_after is None and monotonic() >= self._owe_at):
            self._owe_at = monotonic() + _OWE_EVERY_S
            self._owe_after = _LEAST if lost else None
        if lost:
            await self._lanes.fetch(MISC, _REMOVE_REPLACED, (REPLACED,), writes=True)
        self._lost = lost
        await self._owe_repairs()
        topology = set(await self._lanes.fetch(MISC, _TOPOLOGY))
        if topology - self._topology:
            for queue_job in (_REVIEW_POLICY, _TEND_JOURNAL, _REBALANCE):
                await self._lanes.fetch(MISC, queue_job, writes=True)
        self._topology = topology

    async def close(self) -> None:
        await self._marker.close()
        for node in self._nodes.values():
            await node.close()
        self._nodes = {}

    async def _ask(self, node: _Node) -> Any | None:
        way = self._nodes.get(node.address)
        if way is None:
            way = HttpNode(node.address, secret=self._secret, timeout_s=_ASK_WITHIN_S)
            self._nodes[node.address] = way
        try:
            return await way.drives(node.name)
        except StoreError as error:
            log.debug("Node health check failed", extra={"node": node.name, "why": str(error)})
            return None

    async def _notice_roll_backs(self, node: _Node, lines: Sequence[dict[str, Any]]) -> None:
        """Before the marks are advanced, which removes the evidence."""
        for line in lines:
            (drive_id, former), mark = node.marks.get(line["uuid"], (0, {})), line.get("mark")
            if not (former and mark):
                continue
            if mark["history"] != former["history"] or mark["position"] < former["position"]:
                given = (drive_id, Jsonb(former), Jsonb(mark))
                if await self._lanes.fetch(MISC, _ROLLED_BACK, given, writes=True):
                    log.warning("Drive was rolled back; scrubbing it", extra={"drive": drive_id})

    async def _write_down(self, node: _Node, answer: Any | None) -> None:
        """Write one node's answer, or its silence, and give up drives that are due."""
        if answer is None:
            await self._silent(node)
            return
        self._hears(node)
        seen = [one for one in answer["drives"] if one["uuid"] and one["state"] != "gone"]
        summary = _summarize([answer])
        if heartbeats.are_paused and summary == self._written.get(node.id):
            self._has_skipped = True
        else:
            given = (node.id, answer["host"], Jsonb(seen))
            await self._lanes.fetch(MISC, _SEEN, given, writes=True)
            self._written[node.id] = summary
        if (features := sorted(features_of(answer))) != node.features:
            await self._lanes.fetch(MISC, _FEATURES, (Jsonb(features), node.id), writes=True)
        present = {one["uuid"] for one in seen}
        for uuid, drive_id in node.drives.items():
            if uuid in present:
                self._away_since.pop(drive_id, None)
        away = [drive_id for uuid, drive_id in node.drives.items() if uuid not in present]
        reasons = {one["path"]: one["reason"] for one in answer["drives"] if one["state"] == "gone"}
        for drive_id in away:
            why = reasons.get(node.paths.get(drive_id))
            why = why or "The node cannot find the drive's identity file."
            await self._give_up([drive_id], self._gone_after_s, why)

    def _hear_nobody(self, nodes: list[_Node]) -> None:
        """Gateways may reach them all the same. What is known of silences starts over."""
        if not self._is_deaf:
            log.warning("All nodes are unreachable; leaving their states unchanged")
        self._is_deaf = True
        self._away_since.clear()
        for node in nodes:
            self._hears(node)

    def _hears(self, node: _Node) -> None:
        for known in (self._silent_since, self._misses, self._seen_before):
            known.pop(node.id, None)

    async def _silent(self, node: _Node) -> None:
        if node.last_seen != self._seen_before.setdefault(node.id, node.last_seen):
            self._hears(node)  # another observer does: the fault is on our side
            self._seen_before[node.id] = node.last_seen
        misses = self._misses[node.id] = self._misses.get(node.id, 0) + 1
        if misses >= _MISSES and await self._lanes.fetch(MISC, _DOWN, (node.id,), writes=True):
            log.warning("node down", extra={"node": node.name})
        # What was seen before the silence does not count: nobody looked meanwhile.
        for drive_id in node.drives.values():
            self._away_since.pop(drive_id, None)
        since = self._silent_since.setdefault(node.id, monotonic())
        if monotonic() - since >= self._gone_after_s * NODE_PATIENCE:
            await self._mark_gone(list(node.drives.values()), "The drive's node is unreachable.")

    async def _give_up(self, away: list[int], after_s: float, why: str) -> None:
        moment = monotonic()
        due = [
            drive_id
            for drive_id in away
            if moment - self._away_since.setdefault(drive_id, moment) >= after_s
        ]
        await self._mark_gone(due, why)

    async def _mark_gone(self, due: list[int], why: str) -> None:
        if not due:
            return
        gone = await self._lanes.fetch(MISC, _GONE, (due, why), writes=True)
        for (drive_id,) in gone:
            log.warning("Drive marked as gone", extra={"drive": drive_id, "why": why})

    async def _owe_repairs(self) -> None:
        """Go on where the last round stopped, for a moment."""
        until = monotonic() + _OWE_FOR_S
        while self._owe_after is not None and monotonic() < until:
            given = (self._owe_after, _OWE_AT_ONCE)
            [(self._owe_after,)] = await self._lanes.fetch(MISC, _OWE, given, writes=True)

    async def _forget(self, nodes: list[_Node]) -> None:
        """Drop what belongs to nodes and drives that are no longer asked about."""
        addresses = {node.address for node in nodes}
        for address in set(self._nodes) - addresses:
            await self._nodes.pop(address).close()
        drives = {drive_id for node in nodes for drive_id in node.drives.values()}
        for drive_id in set(self._away_since) - drives:
            del self._away_since[drive_id]


def _summarize(answers: list[Any]) -> list[Any]:
    """Without what changes all the time: a countdown, and free space in steps below 16 MiB."""
    return [
        answer
        and [
            line | {"free": line["free"] >> 24, "may_remove_s": bool(line.get("may_remove_s"))}
            for line in answer["drives"]
        ]
        for answer in answers
    ]


def run(stop: threading.Event) -> None:
    """Watch over nodes and drives in the calling thread until `stop` is set."""
    asyncio.run(_run(stop, config()))


async def _run(stop: threading.Event, settings: Config) -> None:
    """Nothing ends this loop but `stop`: without it no drive is ever given up and repaired."""
    while not stop.is_set():
        try:
            await _watch(stop, settings)
        except Exception:
            log.exception("Health monitor restarting")
            await asyncio.sleep(_RETRY_S)


async def _watch(stop: threading.Event, settings: Config) -> None:
    key = load(settings.nodes.key_file)
    lanes = Lanes(settings.database, misc=1, name="objstore health")
    health = Health(lanes, settings, key)
    try:
        while not stop.is_set():
            started = monotonic()
            try:
                await health.poll()
                if health.hears_all:
                    heartbeats.all_answered_at = monotonic()
            except (StoreError, psycopg.Error) as error:
                log.warning("Health check failed", extra={"why": str(error)})
                changed.set()
                await asyncio.sleep(_RETRY_S)
            rest = settings.nodes.poll_s - (monotonic() - started)
            await asyncio.sleep(max(_PAUSE_S, rest))
    finally:
        await health.close()
        await lanes.close()
