"""A request times out when its drive stops making progress, not when the drive is busy."""

import asyncio
import socket
from unittest.mock import Mock

import pytest

from objstore_core.base.errors import NodeUnreachable
from storage_nodes.formats.channel import RESPONSE
from storage_nodes.node import packets
from storage_nodes.stores.channel import Channel
from storage_nodes.stores.flushes import MAX_TIMEOUTS, Flushes
from storage_nodes.stores.link import Link

TIMEOUT_S = 10


class ManualLoop(asyncio.SelectorEventLoop):
    now = 0.0

    def time(self):
        return self.now

    def advance(self, seconds):
        for step_s in (0, seconds):
            self.now += step_s
            for _ in range(5):
                self.run_until_complete(asyncio.sleep(0))

    def call(self, function):
        async def inside():
            return function()

        return self.run_until_complete(inside())


@pytest.fixture
def loop():
    with asyncio.Runner(loop_factory=ManualLoop) as runner:
        yield runner.get_loop()


@pytest.fixture(params=["link", "channel"])
def connection(request, loop):
    """Its flushes, a function that sends a request, and one that answers request number N."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    ours.setblocking(False)
    if request.param == "link":
        made = loop.call(lambda: Link(ours, Mock()))
        yield (
            made.flushes,
            lambda: loop.create_task(made.ask("publish", None, {}, timeout_s=TIMEOUT_S)),
            lambda number: theirs.send(packets.encode([number, None])),
        )
    else:
        made = loop.call(lambda: Channel(ours, Mock(), TIMEOUT_S, has_stat=True))
        yield made.flushes, lambda: made.request([b"x"]), lambda _: theirs.send(RESPONSE.pack(0))
    made.close()
    theirs.close()


def test_a_queue_times_out_only_when_it_stops_moving(loop, connection):
    _, ask, answer = connection
    *served, last = [ask() for _ in range(11)]
    for number in range(1, 11):
        loop.advance(TIMEOUT_S - 1)
        answer(number)
    loop.advance(TIMEOUT_S)
    assert [one.exception() for one in served] == [None] * 10
    assert isinstance(last.exception(), NodeUnreachable)


def seconds_until_done(loop, waiting, flushes):
    while not waiting.done() and loop.now < 1000:
        loop.call(flushes.record)
        loop.advance(1)
    return loop.now


def test_other_flushes_extend_a_request_up_to_a_limit(loop, connection):
    flushes, ask, _ = connection
    waiting = ask()
    assert seconds_until_done(loop, waiting, flushes) == MAX_TIMEOUTS * TIMEOUT_S
    assert isinstance(waiting.exception(), NodeUnreachable)


@pytest.mark.parametrize(("is_same_drive", "timeouts"), [(True, MAX_TIMEOUTS), (False, 1)])
def test_only_flushes_of_its_own_drive_extend_a_block(loop, is_same_drive, timeouts):
    flushes = Flushes()

    async def hang():
        async with flushes.timeout(TIMEOUT_S):
            await asyncio.Event().wait()

    waiting = loop.create_task(hang())
    took_s = seconds_until_done(loop, waiting, flushes if is_same_drive else Flushes())
    assert took_s == timeouts * TIMEOUT_S
    assert isinstance(waiting.exception(), TimeoutError)
