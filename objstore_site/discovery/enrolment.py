"""The beginning of a listed host's start: it asks the others until it knows what to do."""

from __future__ import annotations

import asyncio
import signal
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from objstore_core.base import notices
from objstore_core.base.config import Config
from objstore_site.discovery import addresses, channel, own_home
from objstore_site.discovery.decision import Action, Decision, decide
from objstore_site.discovery.messages import Answer, Greeting, State
from objstore_site.home.directory import Home
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.complaint import Complaint
from objstore_site.system.network import listening_ip

ASK_EVERY_S = 1.0
# Longer than a greeting that times out, and the pause before the next.
LISTEN_BEFORE_FOUNDING_S = 8.0
_REPEAT_EVERY_S = 30.0
_LISTENING = Decision(Action.WAIT, "a few seconds, in case a running cluster misses this host")
_OTHER_SECRET = "has another secret"


class _Waiting:
    """Says what the host waits for, when that changes and from time to time."""

    def __init__(self, terminal: Terminal) -> None:
        self._terminal, self._last, self._repeat_at = terminal, "", 0.0

    def tell(self, reason: str) -> None:
        if reason != self._last or time.monotonic() > self._repeat_at:
            self._last, self._repeat_at = reason, time.monotonic() + _REPEAT_EVERY_S
            self._terminal.step("cluster", f"waiting for {reason}")


def own_address(hosts: Sequence[str], listening_on: str, terminal: Terminal) -> str:
    """This host among the listed ones. A new pod's name may take a while to resolve."""
    waiting = _Waiting(terminal)
    with _interruptible():
        while (found := addresses.find_own(hosts, listening_on)) is None:
            waiting.tell(f"one of these names to resolve to this host: {', '.join(hosts)}")
            time.sleep(ASK_EVERY_S)
    return found


def enrol(
    config: Config, drives: Sequence[Path], terminal: Terminal, *, use_tls: bool, replaces: str = ""
) -> None:
    """Return once the home belongs to the listed cluster. Raises `Complaint` if it must not."""
    home = Home(config.home)
    home.lock()
    try:
        own = replace(own_home.describe(config, drives), replaces=replaces)
        with _interruptible():
            decision = asyncio.run(_wait_for_decision(config, own, terminal))
        if decision.action is not Action.REFUSE:
            own_home.prepare(config, drives)
        _carry_out(config, own, decision, terminal, use_tls=use_tls)
    finally:
        notices.post(config.home, notices.WAITING, None)
        home.unlock()


def _carry_out(
    config: Config, own: Greeting, decision: Decision, terminal: Terminal, *, use_tls: bool
) -> None:
    offer = decision.offer
    if decision.action is Action.REFUSE:
        notices.post(config.home, notices.START, notices.Notice(decision.reason))
        raise Complaint(decision.reason)
    if own.name:
        own_home.follow_address(config, own)
    if decision.action is Action.FOUND:
        own_home.found(config, own, use_tls=use_tls)
        terminal.step("cluster", "founded here, because all other hosts are empty")
    elif offer and decision.action is Action.JOIN:
        name = own_home.join(config, own, offer)
        verb = "rejoined" if offer.known_as else "joined"
        terminal.step("cluster", f"{verb} through {offer.host.address}, as {name}")
    elif offer and offer.invitation:
        for renewed in own_home.catch_up(config, offer.invitation):
            terminal.step("cluster", f"took {renewed} from {offer.host.address}")
    if offer and offer.invitation and own_home.has_retired_password(config, offer.invitation):
        terminal.complain(
            f"{offer.host.address} uses a password of the cluster that has been rotated since."
            " Restart it while this host runs, so that it takes the current one."
        )


async def _wait_for_decision(config: Config, own: Greeting, terminal: Terminal) -> Decision:
    roster, waiting = own_home.stored_roster(config.home), _Waiting(terminal)
    in_roster = [host.address for host in roster.hosts] if roster else []
    unlisted: set[str] = set()
    with closing(await _listen(config, own, unlisted)):
        found_from = time.monotonic() + (
            0 if own.state is State.SINGLE else LISTEN_BEFORE_FOUNDING_S
        )
        while True:
            has_listened = time.monotonic() >= found_from
            others = [host for host in (*own.hosts, *sorted(unlisted)) if host != own.address]
            answers = await asyncio.gather(*(_ask(config, own, host) for host in others))
            replies = dict(zip(others, answers, strict=True))
            for answer in answers:
                if isinstance(answer, Answer):
                    unlisted.update(set(answer.unlisted).difference(own.hosts))
            decision = decide(own, replies, in_roster)
            if decision.action is Action.FOUND and not (has_listened and unlisted <= set(others)):
                decision = _LISTENING
            if decision.action is not Action.WAIT:
                break
            waiting.tell(decision.reason)
            notice = notices.Notice(f"This host is waiting for {decision.reason}.")
            notices.post(config.home, notices.WAITING, notice)
            await asyncio.sleep(ASK_EVERY_S)
    if differing := [host for host in others if replies[host] == _OTHER_SECRET]:
        terminal.complain(f"These hosts were started with another secret: {', '.join(differing)}.")
    return decision


async def _listen(config: Config, own: Greeting, unlisted: set[str]) -> asyncio.Server:
    """Adds to `unlisted` each host with data that greets this one, and is not in its command."""

    async def reply(request: bytes) -> bytes:
        with suppress(msgspec.DecodeError):
            caller = msgspec.json.decode(request, type=Greeting)
            if caller.state is not State.EMPTY and caller.address not in own.hosts:
                unlisted.add(caller.address)
        return msgspec.json.encode(Answer(host=own, unlisted=tuple(sorted(unlisted))))

    port = config.cluster.discovery_port
    try:
        return await channel.Listener(config.cluster.secret, reply).start(
            listening_ip(own.address), port
        )
    except OSError:
        raise Complaint(
            f"Port {port} on {own.address} cannot be used. Free it, or set"
            " OBJSTORE_CLUSTER_DISCOVERY_PORT on all hosts."
        ) from None


async def _ask(config: Config, own: Greeting, host: str) -> Answer | str:
    port, request = config.cluster.discovery_port, msgspec.json.encode(own)
    try:
        reply = await channel.ask(host, port, config.cluster.secret, request)
        answer = msgspec.json.decode(reply, type=Answer)
    except channel.WrongSecret:
        return _OTHER_SECRET
    except OSError:
        return f"no answer on port {port}"
    except msgspec.DecodeError:
        return "runs an incompatible release"
    # Otherwise a wrong DNS entry would let an empty host answer for one that has data.
    return answer if answer.host.address == host else f"answers as {answer.host.address}"


@contextmanager
def _interruptible() -> Iterator[None]:
    """As a container's first process, this one would otherwise ignore SIGTERM."""
    numbers = (signal.SIGINT, signal.SIGTERM)
    before = {number: signal.signal(number, lambda *_: sys.exit(0)) for number in numbers}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
