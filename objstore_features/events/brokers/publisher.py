"""The interface that each broker's client implements."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from objstore_features.events.senders import SendFailed


class Message(NamedTuple):
    """`key` is `bucket/key`. Only AMQP sends the headers."""

    key: str
    body: bytes
    headers: Mapping[str, str] | None = None


@dataclass
class Batch:
    """Messages with distinct keys, so they may arrive in any order."""

    messages: Sequence[Message]
    timeout_s: float
    # The broker's answers so far, by key. None means delivered.
    results: dict[str, SendFailed | None] = field(default_factory=dict)
    started: float = field(default_factory=time.monotonic)
    # Whether a message that the broker accepts, but keeps for nobody, counts as failed.
    must_be_stored: bool = False

    def reject_oversized(self, reason: str, max_bytes: int | None = None) -> None:
        """For a refusal that names no message. Without a limit, it concerns the largest."""
        messages = self.unanswered()
        if max_bytes is None:
            max_bytes = max((len(message.body) for message in messages), default=0) - 1
        for message in messages:
            if len(message.body) > max_bytes:
                self.results[message.key] = SendFailed(reason, is_rejection=True)

    def count_rejected(self) -> int:
        """How many messages the broker can never take."""
        return sum(error is not None and error.is_rejection for error in self.results.values())

    def unanswered(self) -> list[Message]:
        return [message for message in self.messages if message.key not in self.results]

    def remaining_s(self) -> float:
        """Raises `TimeoutError` once the time is up."""
        if (remaining_s := self.started + self.timeout_s - time.monotonic()) <= 0:
            raise TimeoutError
        return remaining_s


class Publisher(Protocol):
    """One connection, used by one thread at a time. After any exception it is closed."""

    def connect(self, batch: Batch) -> None:
        """Connect and log in, within the time of the first batch."""

    def publish(self, batch: Batch) -> None:
        """Send the unanswered messages, and record a result for each."""

    def close(self) -> None:
        """Drop what is unsent. It must work in any state, and wait for the broker only briefly."""
