"""A directory learns of its successor in the middle of other work."""

import pytest

from objstore_features.namespace import membership, status, upkeep
from objstore_features.namespace.directory import cells, feed, marks, terms


@pytest.fixture
def east(database):
    cells.found("east", ["127.0.0.1:1"], "operator")
    return membership.require()


def step_down_during(monkeypatch, module, name):
    original = getattr(module, name)

    def interrupted():
        result = original()
        terms.adopt(2, "west")
        return result

    monkeypatch.setattr(module, name, interrupted)


def test_its_copy_stays_that_of_its_own_term(east, monkeypatch):
    step_down_during(monkeypatch, status, "own_report")

    upkeep.follow_directory(east)

    assert membership.require().term == 2
    assert terms.term_of(terms.own_copy()["origin"]) == 1


def test_it_does_not_give_out_its_copy_as_the_successors(east, monkeypatch):
    terms.check_history(east)
    step_down_during(monkeypatch, marks, "own")

    assert feed.pull_changes("east", 1, "east", "", 0, None) == {"term": 2, "directory": "west"}
