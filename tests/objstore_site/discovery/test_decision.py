"""Whatever the hosts hold and whoever is silent, there are never two stores."""

from itertools import product
from pathlib import Path

import msgspec
import pytest

from objstore_site.discovery.decision import Action, decide
from objstore_site.discovery.messages import Answer, Greeting, State

HOSTS = ("h1", "h2", "h3")


def host(address, state=State.EMPTY, store="a", hosts=HOSTS):
    store = "" if state is State.EMPTY else store
    return Greeting(address=address, hosts=hosts, state=state, store=store)


def running(address, store="a", **fields):
    fields = {"invitation": {"keys": {}}} | fields
    return Answer(host=host(address, State.MEMBER, store), is_running=True, **fields)


def test_a_cluster_is_founded_once_and_only_if_all_others_are_empty():
    for states in product([*State, None], repeat=3):
        up = {name: host(name, state) for name, state in zip(HOSTS, states, strict=True) if state}
        replies = {name: Answer(host=up[name]) if name in up else "silent" for name in HOSTS}
        founders = [
            name
            for name in up
            if decide(up[name], {one: replies[one] for one in HOSTS if one != name}).action
            is Action.FOUND
        ]
        others = [state for state in states if state is not State.EMPTY]
        if others == [State.SINGLE]:
            assert founders == [HOSTS[states.index(State.SINGLE)]]
        else:
            assert founders == ([] if others else ["h1"]), states


def test_a_waiting_host_names_each_obstacle():
    replies = {"h2": Answer(host=host("h2", hosts=("h0", "h2"))), "h3": "has another secret"}

    assert decide(host("h1"), replies).reason == "h2 (lists other hosts), h3 (has another secret)"


@pytest.mark.parametrize("state", [State.EMPTY, State.INCOMPLETE, State.SINGLE])
def test_one_running_host_is_enough_to_join_and_the_primary_is_preferred(state):
    primary = running("h3", is_primary=True)

    for other in ("silent", Answer(host=host("h2")), running("h2")):
        decision = decide(host("h1", state), {"h2": other, "h3": primary})
        assert (decision.action, decision.offer) == (Action.JOIN, primary)


def test_a_member_waits_for_nobody():
    assert decide(host("h1", State.MEMBER), {"h2": "silent"}).action is Action.CONTINUE


@pytest.mark.parametrize("state", State)
def test_nobody_chooses_between_two_stores(state):
    decision = decide(host("h1", state), {"h2": running("h2"), "h3": running("h3", "b")})

    assert decision.action is Action.WAIT
    assert "store on h3" in decision.reason


@pytest.mark.parametrize(("known_as", "action"), [("", Action.CONTINUE), ("h1", Action.WAIT)])
def test_a_member_that_became_another_store_stops_only_those_that_it_claims(known_as, action):
    replies = {"h2": running("h2", "b", known_as=known_as)}

    assert decide(host("h1", State.MEMBER), replies, HOSTS).action is action


@pytest.mark.parametrize("state", State)
def test_one_host_that_knows_of_a_removal_outweighs_an_invitation(state):
    replies = {"h2": running("h2"), "h3": running("h3", invitation=None, removed_as="h1-0a")}

    decision = decide(host("h1", state), replies)

    assert decision.action is Action.REFUSE
    assert "--rejoin h1-0a" in decision.reason


def test_the_golden_answer_is_read_and_written():
    text = (Path(__file__).parents[2] / "golden/discovery-1.json").read_bytes().strip()

    assert msgspec.json.encode(msgspec.json.decode(text, type=Answer)) == text
