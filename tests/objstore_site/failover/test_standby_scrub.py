"""When a standby is checked, and what follows from the result."""

import asyncio

import pytest

from objstore_site.failover import standby_scrub
from tests.objstore_site.failover.test_damage_plan import cluster


@pytest.fixture
def scrub(monkeypatch):
    made = standby_scrub.StandbyScrub(None)
    made.now, made.runs, made.result = 0, 0, ""

    async def run():
        made.runs += 1
        return made.result

    monkeypatch.setattr(made, "_run", run)
    monkeypatch.setattr(standby_scrub, "monotonic", lambda: made.now)
    return made


def play(scrub, **changes):
    state = {"is_streaming": True, "is_verified": True, "verified_at": 1.0} | changes
    reports = cluster(damaged="", **state)

    async def two_rounds():
        scrub.poll(reports["b"], reports["a"])
        await asyncio.sleep(0)
        return scrub.poll(reports["b"], reports["a"])

    return asyncio.run(two_rounds()), scrub.runs


def test_it_follows_each_check_of_the_primary_and_each_restart(scrub):
    assert play(scrub, is_verified=False) == ("", 0)
    assert play(scrub) == ("", 1)
    assert play(scrub) == ("", 1)
    assert play(scrub, is_streaming=False) == ("", 1)
    assert play(scrub) == ("", 2)
    scrub.result = "A page is lost."
    assert play(scrub, verified_at=2.0) == ("A page is lost.", 3)


def test_a_check_without_a_result_is_repeated_later_and_reported_in_the_end(scrub):
    scrub.result = None
    assert play(scrub) == play(scrub) == ("", 1)
    assert not scrub.keeps_failing
    for _ in range(9):
        scrub.now += 3600
        play(scrub)
    assert scrub.keeps_failing
    scrub.now, scrub.result = scrub.now + 3600, ""
    play(scrub)
    assert not scrub.keeps_failing
