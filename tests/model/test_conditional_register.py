"""The checker of `make cluster-test` accepts what a register can do, and nothing else."""

import random
from dataclasses import replace
from itertools import combinations, permutations

import pytest

from tests.support.conditional_register import ABSENT, Operation, violation


def read(value, start, end):
    return Operation(kind="read", value=value, start=start, end=end)


def write(value, start, end, expects=None, outcome="ok"):
    return Operation(
        kind="write", value=value, start=start, end=end, expects=expects, outcome=outcome
    )


A, UNKNOWN_B = write("a", 0, 1), write("b", 2, 3, outcome="unknown")
IMPOSSIBLE = {
    "lost write": [A, read(ABSENT, 2, 3)],
    "stale read": [A, write("b", 2, 3), read("a", 4, 5)],
    "read of a deleted value": [A, write(ABSENT, 2, 3), read("a", 4, 5)],
    "read from the future": [read("a", 0, 1), write("a", 2, 3)],
    "unknown write that is rolled back": [A, UNKNOWN_B, read("b", 4, 5), read("a", 6, 7)],
    "unknown write applied twice": [UNKNOWN_B, read("b", 4, 5), write("c", 6, 7), read("b", 8, 9)],
    "two creators win": [write("a", 0, 3, ABSENT), write("b", 1, 2, ABSENT)],
    "two swaps win": [A, write("b", 2, 5, "a"), write("c", 3, 4, "a")],
    "rejection without a cause": [A, write("b", 2, 3, "a", "rejected")],
    "rejected write that is read": [A, write("b", 2, 3, ABSENT, "rejected"), read("b", 4, 5)],
    "unknown write despite its condition": [A, write("b", 2, 3, "c", "unknown"), read("b", 4, 5)],
}
POSSIBLE = {
    "unknown write that never happens": [A, UNKNOWN_B, read("a", 4, 5)],
    "unknown write that happens late": [UNKNOWN_B, write("c", 4, 5), read("b", 6, 7)],
    "rejection caused by an unknown write": [A, UNKNOWN_B, write("c", 4, 5, "a", "rejected")],
    "overlapping writes in either order": [write("a", 0, 3), write("b", 1, 4), read("a", 5, 6)],
}


@pytest.mark.parametrize("name", IMPOSSIBLE)
def test_an_impossible_history_is_rejected(name):
    assert violation(IMPOSSIBLE[name]) is not None


@pytest.mark.parametrize("name", POSSIBLE)
def test_a_possible_history_is_accepted(name):
    assert violation(POSSIBLE[name]) is None


def simulate(chance, count, unknown_share):
    """A real register's history: operation number N takes effect at time N."""
    history, value, former = [], ABSENT, ABSENT
    for now in range(count):
        times = (now - chance.uniform(0, 3), now + chance.uniform(0, 3))
        if chance.random() < 0.4:
            history.append(read(value, *times))
            continue
        new = chance.choice([ABSENT, f"v{now}", f"v{now}"])
        expects = chance.choice([None, None, ABSENT, value, former])
        holds, is_unknown = expects in (None, value), chance.random() < unknown_share
        outcome = "unknown" if is_unknown else "ok" if holds else "rejected"
        history.append(write(new, *times, expects, outcome))
        if holds and not (is_unknown and chance.random() < 0.5):
            former, value = value, new
    return history


def is_explained_by_some_order(history):
    certain = [one for one in history if one.outcome != "unknown"]
    unknown = [replace(one, end=float("inf")) for one in history if one.outcome == "unknown"]
    return any(
        is_legal(order)
        for count in range(len(unknown) + 1)
        for happened in combinations(unknown, count)
        for order in permutations([*certain, *happened])
    )


def is_legal(order):
    value = ABSENT
    for one in order:
        if one.kind == "read":
            if one.value != value:
                return False
        elif (one.expects in (None, value)) == (one.outcome == "rejected"):
            return False
        elif one.outcome != "rejected":
            value = one.value
    return all(first.start <= second.end for first, second in combinations(order, 2))


def test_it_agrees_with_trying_every_order():
    chance, verdicts = random.Random(1), []
    for _ in range(400):
        history = simulate(chance, 6, 0.3)
        index = chance.randrange(6)
        history[index] = replace(history[index], value=chance.choice(history).value)
        verdicts.append(is_explained_by_some_order(history))
        assert (violation(history) is None) == verdicts[-1], history
    assert 30 < sum(verdicts) < 370


@pytest.mark.parametrize("seed", range(3))
def test_one_stale_read_is_found_in_a_long_history(seed):
    history = simulate(random.Random(seed), 600, 0.05)
    assert violation(history) is None
    old = next(one for one in history if one.outcome == "ok" and one.value != ABSENT)
    stale = read(old.value, 500, 501)
    assert violation([*history, stale]) == stale
