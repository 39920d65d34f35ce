"""Lets the hosts of a cluster send each message once, by noting it in Redis.

Each host would send everything by itself, so the loss of these notes can only repeat a message.
"""

from __future__ import annotations

import json
import socket
from contextlib import suppress
from typing import Any

from redis import RedisError

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_features.health.addresses import Address
from objstore_features.health.problems import Problem, State

_TURN_S = 70
# Less than a day, so that the first host that wants to send a reminder finds no note.
_KEEP_S = 23 * 3600


class SentByPeers:
    """Hosts take turns. Without Redis, only the `is_speaker` host sends what all hosts can see."""

    def __init__(self, redis_url: str = "", *, is_speaker: bool = True) -> None:
        self._redis: Any = redis_url and RedisAddress.parse(redis_url).client(timeout_s=3)
        self._is_speaker, self._is_shared = is_speaker, False
        self.has_turn = True

    def __enter__(self) -> SentByPeers:
        if self._redis:
            self._lock = self._redis.lock("objstore:health:turn", timeout=_TURN_S)
            with suppress(RedisError, OSError):
                self.has_turn, self._is_shared = self._lock.acquire(blocking=False), True
        return self

    def __exit__(self, *_: object) -> None:
        if self._redis:
            with suppress(RedisError, OSError):
                self._lock.release()
            self._redis.close()

    def announced_at(self, address: Address, problem: Problem) -> float:
        """When another host has told of it, or 0."""
        if self._is_left_to_speaker(problem):
            return clock.timestamp()
        rank, at, subject = self._read(address, problem)
        # A new subject ends an acknowledgement, and the earlier note must not hide that warning.
        return at if rank >= problem.level.rank and subject == problem.subject else 0.0

    def has_cleared(self, address: Address, problem: Problem, *, since: float) -> bool:
        """Whether another host has told of its end."""
        rank, at, _ = self._read(address, problem)
        return self._is_left_to_speaker(problem) or (not rank and at > since)

    def record(self, address: Address, problem: Problem, level: State) -> None:
        if self._is_shared:
            with suppress(RedisError, OSError):
                note = json.dumps([level.rank, clock.timestamp(), problem.subject])
                self._redis.set(_key(address, problem), note, ex=_KEEP_S)

    def _is_left_to_speaker(self, problem: Problem) -> bool:
        return not (self._is_shared or self._is_speaker or problem.kind.is_local)

    def _read(self, address: Address, problem: Problem) -> tuple[int, float, str]:
        with suppress(RedisError, OSError):
            if self._is_shared and (note := self._redis.get(_key(address, problem))):
                rank, at, *subject = json.loads(note)
                return rank, at, subject[0] if subject else problem.subject
        return 0, 0.0, ""


def _key(address: Address, problem: Problem) -> str:
    host = f"{socket.gethostname()}{config().home}" if problem.kind.is_local else ""
    return f"objstore:health:{address.id}:{host}:{problem.key}"
