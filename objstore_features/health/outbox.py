"""Remembers what each address has been told, and sends it what it has not."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import msgspec

from objstore_core.base import backoff, clock
from objstore_core.base.io.files import replace_durably
from objstore_features.health import delivery, messages
from objstore_features.health.addresses import Address
from objstore_features.health.problems import Problem, State
from objstore_features.health.sent_by_peers import SentByPeers
from objstore_features.health.tracker import Tracker

log = logging.getLogger(__name__)

REMIND_AFTER_S = 86_400.0
# What happens within this time after a message goes into the next one.
GROUP_S = 15.0
_FIRST_RETRY_S, _LONGEST_RETRY_S = 30.0, 900.0
_VERSION = 1


class _Told(msgspec.Struct):
    problem: Problem
    at: float


class _Record(msgspec.Struct):
    version: int
    saved_at: float
    # By the id of an address, and the key of a problem.
    told: dict[str, dict[str, _Told]]


@dataclass
class _News:
    began: list[Problem]
    ended: list[Problem]
    reminded: list[Problem]

    def __bool__(self) -> bool:
        return bool(self.began or self.ended or self.reminded)


class Outbox:
    """The record is kept in the first of `files` that takes it, and in memory."""

    def __init__(self, files: Sequence[Path], peers: Callable[[], SentByPeers]) -> None:
        self._files, self._peers = files, peers
        self._told: dict[str, dict[str, _Told]] = {}
        self._saved, self._saved_at = b"{}", 0.0
        self._not_before: dict[str, float] = {}
        self._attempts: dict[str, int] = {}
        # By the id of an address and the key of a problem: when it ended or was acknowledged.
        self._closed_at: dict[tuple[str, str], float] = {}
        # By the name of an address: why its last message was not delivered.
        self.errors: dict[str, str] = {}
        # When a message that had to wait can be sent.
        self.due_at = float("inf")

    def load(self, tracker: Tracker) -> None:
        """Continue from what another process has sent."""
        records = []
        for file in self._files:
            with suppress(OSError, ValueError, msgspec.DecodeError):
                records.append(msgspec.json.decode(file.read_bytes(), type=_Record))
        newest = max(records, key=lambda one: one.saved_at, default=None)
        if newest and newest.version == _VERSION and newest.saved_at > self._saved_at:
            self._saved_at = newest.saved_at
            # The key of a problem may have changed since the record was written.
            self._told = {
                address: {one.problem.key: one for one in told.values()}
                for address, told in newest.told.items()
            }
            self._saved = msgspec.json.encode(self._told)
            for one in (one for told in self._told.values() for one in told.values()):
                tracker.adopt(one.problem, clock.monotonic())

    def flush(
        self, addresses: Sequence[Address], tracker: Tracker, acknowledged: Collection[str] = ()
    ) -> None:
        """Send at most one message to each address. An acknowledged problem gets no all-clear."""
        self._told = {one.id: self._told.get(one.id, {}) for one in addresses}
        for address in addresses:
            for key in self._told[address.id].keys() & set(acknowledged):
                self._close(address, key)
        now = clock.monotonic()
        due = [one for one in addresses if self._not_before.get(one.id, 0) <= now]
        if due := [one for one in due if self._news(one, tracker)]:
            with self._peers() as peers:
                if peers.has_turn:
                    self._send(due, tracker, peers)
        waiting = [one for one in addresses if self._news(one, tracker)]
        times = (self._not_before.get(one.id, 0) for one in waiting)
        self.due_at = min(times, default=float("inf"))
        self.errors = {
            one.name: self.errors[one.name] for one in waiting if one.name in self.errors
        }
        self._save()

    def _news(self, address: Address, tracker: Tracker) -> _News:
        told, current, now = self._told[address.id], tracker.open, clock.timestamp()
        began = [
            one
            for key, one in current.items()
            if (key not in told or one.level.rank > told[key].problem.level.rank)
            and tracker.deserves_message(one)
        ]
        ended = [one.problem for key, one in told.items() if key not in current]
        due = (key for key, one in told.items() if abs(now - one.at) >= REMIND_AFTER_S)
        return _News(began, ended, [current[key] for key in due if key in current])

    def _send(self, addresses: list[Address], tracker: Tracker, peers: SentByPeers) -> None:
        batch, all_news = [], []
        for address in addresses:
            self._learn(address, self._news(address, tracker), peers)
            if news := self._news(address, tracker):
                others = [one for one in tracker.open.values() if one not in news.began]
                # The message lists them all, so one reminder a day serves for all.
                news.reminded = [one for one in others if one.key in self._told[address.id]]
                message = messages.compose(
                    news.began, news.ended, others, has_unconfirmed=bool(tracker.unconfirmed_codes)
                )
                batch.append((address, message))
                all_news.append(news)
        for (address, _), news, result in zip(batch, all_news, delivery.send(batch), strict=True):
            self._note_attempt(address, result.error)
            if not result.error:
                told = self._told[address.id]
                for one in (*news.began, *news.reminded):
                    told[one.key] = _Told(one, clock.timestamp())
                    peers.record(address, one, one.level)
                for one in news.ended:
                    self._close(address, one.key)
                    peers.record(address, one, State.HEALTHY)

    def _learn(self, address: Address, news: _News, peers: SentByPeers) -> None:
        """Count as sent what another host has sent."""
        told = self._told[address.id]
        for one in (*news.began, *news.reminded):
            # A note outlives an acknowledgement, and an all-clear sent while Redis was away.
            at = peers.announced_at(address, one)
            if at and at >= self._closed_at.get((address.id, one.key), 0):
                told[one.key] = _Told(one, at)
        for one in news.ended:
            if peers.has_cleared(address, one, since=told[one.key].at):
                self._close(address, one.key)

    def _close(self, address: Address, key: str) -> None:
        del self._told[address.id][key]
        now = clock.timestamp()
        recent = {k: at for k, at in self._closed_at.items() if now - at < REMIND_AFTER_S}
        self._closed_at = recent | {(address.id, key): now}

    def _note_attempt(self, address: Address, error: str) -> None:
        attempts, pause_s = self._attempts.pop(address.id, 0) + 1, GROUP_S
        self.errors.pop(address.name, None)
        if error:
            log.warning("A message was not delivered", extra={"to": address.name, "why": error})
            self._attempts[address.id], self.errors[address.name] = attempts, error
            pause_s = backoff.delay_s(attempts, _FIRST_RETRY_S, _LONGEST_RETRY_S)
        self._not_before[address.id] = clock.monotonic() + pause_s

    def _save(self) -> None:
        told = {name: some for name, some in self._told.items() if some}
        text, at = msgspec.json.encode(told), max(clock.timestamp(), self._saved_at + 0.001)
        for file in self._files if text != self._saved else ():
            with suppress(OSError):
                replace_durably(file, msgspec.json.encode(_Record(_VERSION, at, told)) + b"\n")
                self._saved, self._saved_at = text, at
                return
