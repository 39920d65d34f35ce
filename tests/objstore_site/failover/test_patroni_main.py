"""The primary `a` keeps a departed standby among the voters until another has caught up."""

import pytest

from objstore_site.failover.patroni_main import CatchUpResolver


def transitions(*, voters, sync, active, confirmed, leader="a"):
    resolver = CatchUpResolver(
        leader=leader,
        quorum=max(len(voters) - 1, 0),
        voters=set(voters),
        numsync=min(len(sync), 1),
        sync=set(sync),
        numsync_confirmed=confirmed,
        active=set(active),
        sync_wanted=1,
        leader_wanted="a",
    )
    return [(one.transition_type, "".join(sorted(one.names))) for one in resolver]


@pytest.mark.parametrize(
    ("voters", "sync", "active", "confirmed", "expected"),
    [
        pytest.param("bc", "bc", "b", 1, [("sync", "b")], id="c stops confirming first"),
        pytest.param("bc", "b", "b", 0, [], id="c stays a voter while b is behind"),
        pytest.param("bc", "b", "b", 1, [("quorum", "b")], id="b has caught up"),
        pytest.param("bc", "b", "bc", 0, [("sync", "bc")], id="c returns"),
        pytest.param("bc", "b", "c", 0, [("sync", "c")], id="c returns, and b leaves"),
        pytest.param("bc", "b", "", 0, [("quorum", ""), ("sync", "")], id="both leave"),
        pytest.param("", "bc", "b", 1, [("sync", "b")], id="c leaves before it is a voter"),
        pytest.param("b", "b", "bc", 1, [("quorum", "bc"), ("sync", "bc")], id="c joins"),
    ],
)
def test_a_voter_is_dropped_only_after_a_catch_up(voters, sync, active, confirmed, expected):
    assert transitions(voters=voters, sync=sync, active=active, confirmed=confirmed) == expected


def test_a_new_primary_records_itself_before_any_standby_has_caught_up():
    found = transitions(leader="b", voters="ac", sync="bc", active="c", confirmed=0)

    assert found == [("quorum", "bc"), ("sync", "c")]
