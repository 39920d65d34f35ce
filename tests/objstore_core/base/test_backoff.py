"""The delay before a retry."""

import pytest

from objstore_core.base.backoff import delay_s


def test_the_first_delay_is_exact():
    assert {delay_s(1, 15, 3600) for _ in range(100)} == {15}


@pytest.mark.parametrize(("failures", "longest_s"), [(2, 30), (3, 60), (9, 3600), (10**6, 3600)])
def test_later_delays_double_up_to_the_cap_and_are_spread_below_that(failures, longest_s):
    delays = {delay_s(failures, 15, 3600) for _ in range(100)}

    assert len(delays) > 90
    assert 0.75 * longest_s <= min(delays) < max(delays) <= longest_s


@pytest.mark.parametrize(("first_s", "max_s", "expected_s"), [(2, 2, 2), (5, 2, 2), (0, 300, 0)])
def test_bounds_that_leave_no_room_leave_no_jitter(first_s, max_s, expected_s):
    assert delay_s(7, first_s, max_s) == expected_s


def test_a_seed_gives_the_same_delay_each_time():
    assert delay_s(3, 1, seed=1.5) == delay_s(3, 1, seed=1.5) != delay_s(3, 1, seed=2.5)
