"""Wiped hosts found no second store while a host that they do not list has the first."""

import asyncio
from contextlib import closing
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import msgspec
import pytest

from objstore_site.discovery import channel, enrolment, greeter
from objstore_site.discovery.decision import Action
from objstore_site.discovery.messages import Answer, Greeting, State

LISTED, POOL, SECRET = ("127.0.0.1", "127.0.0.2"), "127.0.0.3", "a secret of the hosts"
FIRST, SECOND = (Greeting(address=one, hosts=LISTED, state=State.EMPTY) for one in LISTED)
MEMBER = Greeting(address=POOL, hosts=(*LISTED, POOL), state=State.MEMBER, store="old")
OFFER = Answer(host=MEMBER, is_running=True, invitation={"keys": {}})


@pytest.fixture
def config(tmp_path, monkeypatch):
    monkeypatch.setattr(enrolment, "ASK_EVERY_S", 0)
    monkeypatch.setattr(enrolment, "LISTEN_BEFORE_FOUNDING_S", 0)
    cluster = SimpleNamespace(secret=SECRET, discovery_port=0, listed_as=POOL, listed_hosts=POOL)
    return SimpleNamespace(home=tmp_path, cluster=cluster)


def decision_after(config, monkeypatch, *replies):
    monkeypatch.setattr(enrolment, "_ask", AsyncMock(side_effect=replies))
    return asyncio.run(enrolment._wait_for_decision(config, FIRST, Mock()))


def test_an_absent_host_is_greeted_and_passes_that_on(config, monkeypatch):
    host, unlisted = SimpleNamespace(name="first", address=FIRST.address), set()
    view = SimpleNamespace(roster=SimpleNamespace(hosts=[host]), up=())
    monkeypatch.setattr(greeter, "read_view", lambda home: view)

    async def run():
        with closing(await enrolment._listen(config, FIRST, unlisted)) as server:
            port = config.cluster.discovery_port = server.sockets[0].getsockname()[1]
            greeting = asyncio.create_task(greeter.greet_absent_hosts(config))
            while not (unlisted or greeting.done()):  # noqa: ASYNC110
                await asyncio.sleep(0.01)
            greeting.cancel()
            return await channel.ask(FIRST.address, port, SECRET, msgspec.json.encode(SECOND))

    assert msgspec.json.decode(asyncio.run(run()), type=Answer).unlisted == (POOL,)


def test_a_host_that_has_greeted_is_awaited_even_if_it_falls_silent(config, monkeypatch):
    empty, greeted = Answer(host=SECOND), Answer(host=SECOND, unlisted=(POOL,))

    decision = decision_after(config, monkeypatch, greeted, empty, "silent", empty, OFFER)

    assert (decision.action, decision.offer) == (Action.JOIN, OFFER)


@pytest.mark.parametrize(("listen_s", "action"), [(0, Action.FOUND), (3600, Action.JOIN)])
def test_the_founder_first_listens_for_greetings(config, monkeypatch, listen_s, action):
    monkeypatch.setattr(enrolment, "LISTEN_BEFORE_FOUNDING_S", listen_s)
    empty, greeted = Answer(host=SECOND), Answer(host=SECOND, unlisted=(POOL,))

    assert decision_after(config, monkeypatch, empty, greeted, greeted, OFFER).action is action
