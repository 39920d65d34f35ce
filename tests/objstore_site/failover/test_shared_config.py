"""New defaults reach a running cluster, and an operator's own values stay."""

from objstore_site.failover.members import cluster_wide
from objstore_site.failover.shared_config import changes


def test_a_changed_or_new_default_is_applied_unless_the_operator_has_set_it():
    applied = {"ttl": 30, "loop_wait": 10}
    current = {"ttl": 30, "loop_wait": 3, "synchronous_mode": "quorum"}
    wanted = {
        "ttl": 20,
        "loop_wait": 1,
        "slots": {"a": {"type": "physical"}},
        "synchronous_mode": False,
    }
    assert changes(current, applied, wanted) == {"ttl": 20, "slots": wanted["slots"]}


def test_a_cluster_without_a_record_keeps_its_values():
    assert changes(cluster_wide(600) | {"ttl": 60}, {}, cluster_wide(600)) == {}


def test_the_limit_of_connections_only_grows():
    grown = {"postgresql": {"parameters": {"max_connections": 900}}}
    assert changes(cluster_wide(600), cluster_wide(600), cluster_wide(900)) == grown
    assert changes(cluster_wide(900), cluster_wide(900), cluster_wide(600)) == {}
    assert changes(cluster_wide(2000), cluster_wide(600), cluster_wide(900)) == {}
