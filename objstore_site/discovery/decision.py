"""What a listed host does, given the answers of the others. `decide` is pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from enum import Enum, auto

from objstore_site.discovery.messages import Answer, Greeting, State


class Action(Enum):
    WAIT = auto()
    REFUSE = auto()
    FOUND = auto()
    JOIN = auto()
    CONTINUE = auto()  # as the member that it is


@dataclass(frozen=True)
class Decision:
    """`reason` is for waiting and refusing. `offer` is the best answer with an invitation."""

    action: Action
    reason: str = ""
    offer: Answer | None = None


def decide(
    own: Greeting, replies: Mapping[str, Answer | str], in_roster: Collection[str] = ()
) -> Decision:
    """`replies` has the answer of every other host that is listed or has greeted, or why not.

    `in_roster` has those of them that this host's own roster names.
    """
    answers = {name: one for name, one in replies.items() if isinstance(one, Answer)}
    running = {name: one for name, one in answers.items() if one.is_running}
    store = own.store or next((one.host.store for one in running.values()), "")
    ours = [one for one in running.values() if one.host.store == store]
    # A member that was wiped and became another store must not keep the others from starting.
    if rivals := [
        name
        for name, one in running.items()
        if one.host.store != store and (one.known_as or name not in in_roster)
    ]:
        other = "this host" if own.store else ours[0].host.address
        return Decision(
            Action.WAIT,
            f"a correction: the store on {', '.join(rivals)} is not the one on {other}. Mount the"
            " right volumes, or list only the hosts of one store",
        )
    if removed := next((one.removed_as for one in ours if one.removed_as), ""):
        return Decision(
            Action.REFUSE,
            f"This host, {removed}, was removed from its cluster. To use it again, empty its home"
            f" and its directories, and start it with `--rejoin {removed}`.",
        )
    offers = [one for one in ours if one.invitation]
    offer = max(offers, key=lambda one: one.is_primary, default=None)
    if own.state is State.MEMBER:
        return Decision(Action.CONTINUE, offer=offer)
    if offer:
        return Decision(Action.JOIN, offer=offer)
    if ours:
        return Decision(Action.WAIT, f"{ours[0].host.address}, {ours[0].delay}")
    return _without_cluster(own, replies)


def _without_cluster(own: Greeting, replies: Mapping[str, Answer | str]) -> Decision:
    obstacles = {name: _obstacle(own, reply) for name, reply in replies.items()}
    awaited = ", ".join(f"{name} ({why})" for name, why in obstacles.items() if why)
    if own.state is State.INCOMPLETE:
        remedy = "If no host has its home any more, see docs/how-to/cluster.md"
        hosts = awaited or "a host that has the store's keys"
        return Decision(Action.WAIT, f"{hosts}, because this host's home is incomplete. {remedy}")
    if awaited:
        return Decision(Action.WAIT, awaited)
    if own.state is State.SINGLE or own.address == min(own.hosts):
        return Decision(Action.FOUND)
    return Decision(Action.WAIT, f"{min(own.hosts)} to found the cluster")


def _obstacle(own: Greeting, reply: Answer | str) -> str:
    if isinstance(reply, str):
        return reply
    if reply.host.state is not State.EMPTY:
        return "has data, but is not running yet"
    if reply.host.address not in own.hosts:
        return ""  # it has been emptied since its greeting
    return "" if set(reply.host.hosts) == set(own.hosts) else "lists other hosts"
