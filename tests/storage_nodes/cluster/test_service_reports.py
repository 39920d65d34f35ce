"""What status, `cluster members`, the doctor, the dashboard and the metrics say of the service."""

import dataclasses

import msgspec
import pytest
from msgspec.structs import replace

from buckets import default_policy
from objects.services.reports import availability
from objstore_api.dashboard import attention
from objstore_core.base import clock
from objstore_core.base import config as configuration
from objstore_core.base.observability import metrics
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.failover import overview, roster
from objstore_site.failover.client import Agents
from objstore_site.failover.reports import Report, Standby, View, view_file
from objstore_site.failover.roster import Host, Profile, Role, Roster
from objstore_site.home import membership
from objstore_site.home.directory import Home
from objstore_site.hosts import service
from objstore_site.hosts.durability import describe_service
from storage_nodes.cluster.registration import cluster_key
from storage_nodes.models import Drive, Node
from tests.support.clusters import store_coded
from tests.support.commands import run, run_json
from workers.runtime import gauges

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("small_reserves")]
NAMES = ("node-1", "node-2", "node-3")


def host(number, role=Role.VOTER, **profile):
    profile = {"zone": f"zone-{number}", **profile}
    return Host(
        profile=Profile(name=f"node-{number}", address=f"127.0.0.{number}", **profile), role=role
    )


def standby(number, **changes):
    state = {"is_streaming": True, "is_synchronous": True, "lag_bytes": 0, "lag_s": 0.0}
    return Standby(name=f"node-{number}", **state | changes)


HEALTHY = View(
    written_at=0,
    roster=Roster(is_ha=True, anchor="", hosts=(host(1), host(2), host(3))),
    up=NAMES,
    with_quorum=NAMES,
    primary="node-1",
    redis="node-1",
    standbys=(standby(2), standby(3, lag_bytes=2048, lag_s=0.5)),
)


@pytest.fixture
def show(three_zones, tmp_path):
    """Makes this process a host of a cluster whose agent has written the given view."""
    cluster_key()
    default_policy.change("ec-6-3", actor="test")
    home = tmp_path / "member"
    for directory in ("keys", "run"):
        (home / directory).mkdir(parents=True)

    def write(*, age_s=0, hosts=HEALTHY.roster.hosts, anchor="", is_ha=True, **changes):
        members = Roster(is_ha=is_ha, anchor=anchor, hosts=hosts)
        view = replace(HEALTHY, roster=members, written_at=clock.timestamp() - age_s, **changes)
        own = membership.Membership(address="127.0.0.1", zone="zone-1", password="ab" * 24)
        membership.write(home, own.for_ha() if is_ha else own)
        roster.write(home, members)
        view_file(home).write_bytes(msgspec.json.encode(view))
        return view

    before = configuration.config()
    configuration.install(dataclasses.replace(before, home=home))
    yield write
    configuration.install(before)


def verdict():
    found = run_json("cluster", "status")["service"]
    return found["survives_a_host"], found["survives_a_zone"], found["reason"]


def doctor():
    config = configuration.config()
    found = [*service.check_members(config), *service.check_service(config)]
    return [(one.level, one.problem) for one in found]


def test_three_healthy_members_survive_a_host_and_a_zone(show):
    overview.measure(show())
    gauges.measure()

    assert verdict()[:2] == (True, True)
    assert doctor() == []
    page = run("cluster", "status")
    assert "The service survives the loss of any one host or zone." in page
    assert "synchronous standby  2 KiB, 0.5 s" in page
    assert run_json("cluster", "members")["primary"] == "node-1"
    assert metrics.service_survives.values == {("host",): 1, ("zone",): 1}
    assert metrics.standby_lag.values == {("node-2",): 0, ("node-3",): 0.5}
    assert metrics.database_primary.value(("node-1",)) == 1


@pytest.mark.parametrize(
    ("view", "reason"),
    [
        ({"is_ha": False, "anchor": "node-1"}, "`objstore cluster enable-ha` converts"),
        ({"hosts": (host(1),), "anchor": "node-1"}, "the cluster has 1"),
        ({"hosts": (host(1), host(2, Role.STANDBY)), "anchor": "node-1"}, "the cluster has 2"),
        ({"up": NAMES[:2]}, "The member node-3 is down."),
        ({"standbys": (standby(2),)}, "node-3 is not streaming"),
        ({"standbys": (standby(2), standby(3, is_synchronous=False))}, "does not confirm"),
        ({"hosts": (host(1), host(2), host(3, Role.LEARNER))}, "node-3 has no vote"),
        ({"with_quorum": NAMES[1:]}, "node-1 cannot reach a majority"),
        ({"anchor": "node-1"}, "Commits do not wait for a standby yet."),
        ({"is_failover_paused": True}, "Patroni is paused"),
        ({"primary": "", "standbys": ()}, "no primary"),
    ],
)
def test_the_service_does_not_survive_unless_the_database_fails_over(show, view, reason):
    show(**view)

    survives_a_host, survives_a_zone, said = verdict()

    assert (survives_a_host, survives_a_zone) == (False, False)
    assert reason in said
    assert reason in run("cluster", "members")
    assert reason in describe_service(configuration.config())


def test_two_members_in_one_zone_do_not_survive_it(show):
    blocked = host(4, Role.CLIENT, obstacle="Port 5432 is taken.")
    show(hosts=(host(1), host(2), host(3, zone="zone-2"), blocked), up=(*NAMES, "node-4"))

    assert verdict()[:2] == (True, False)
    [(_, obstacle), (_, zone)] = doctor()
    assert obstacle == "node-4 cannot become a member. Port 5432 is taken."
    assert "zone-2 has more than one member" in zone


def test_the_remaining_drives_must_take_writes(show):
    show()
    default_policy.change("rep-3-3-1", actor="test")
    others = Drive.objects.exclude(node__name="node-1")
    kept = others.order_by("node", "pk").distinct("node").values_list("pk", flat=True)
    others.exclude(pk__in=list(kept)).update(weight=0)

    assert verdict() == (
        False,
        False,
        "Writes under rep-3-3-1 need 3 drives, and the loss of a host can leave 2.",
    )
    assert any("can leave 2" in one.text for one in attention.health(None).findings)


def test_the_remaining_drives_must_serve_reads(show, three_zones):
    show()
    store_coded([drive.pk for drive in three_zones[:9]])

    assert verdict() == (
        False,
        False,
        "Some stored data could not be read without one of the hosts.",
    )


def test_without_a_primary_members_and_the_doctor_need_no_database(show, django_assert_num_queries):
    overview.measure(show(primary="", standbys=(), up=NAMES[:1], with_quorum=()))

    with django_assert_num_queries(0):
        hosts = run_json("cluster", "members")["hosts"]
        [first, *others] = service.check_members(configuration.config())

    assert [one["is_up"] for one in hosts] == [True, False, False]
    assert (first.level, first.problem, len(others)) == ("error", "The database has no primary.", 2)
    assert set(metrics.database_primary.values.values()) == {0}
    assert metrics.members.values == {("up",): 1, ("down",): 2}


def test_a_remedy_for_several_members_is_given_once(show):
    show(standbys=())

    assert run("cluster", "members").count("If this lasts") == 1


def test_a_lagging_standby_is_reported(show):
    show(standbys=(standby(2), standby(3, lag_s=95.0)))

    assert doctor() == [("warning", "The standby on node-3 is 95 s behind.")]


def test_a_stale_view_is_not_believed_and_the_other_hosts_are_asked(show, monkeypatch):
    view = show(age_s=60)
    report = Report(profile=host(2).profile, roster=view.roster, is_primary=True, has_quorum=True)
    monkeypatch.setattr(Agents, "survey", lambda _: (view.roster, {"node-2": report}))

    assert verdict()[:2] == (None, None)
    availability.measure()
    assert metrics.service_survives.values == {}
    assert ("error", "This host's agent is not running.") in doctor()
    assert run_json("cluster", "members")["primary"] == "node-2"


def test_nothing_is_claimed_about_an_own_database(three_zones):
    default_policy.change("ec-6-3", actor="test")

    assert run_json("cluster", "members")["mode"] == "external"
    assert verdict()[:2] == (None, None)


def test_the_nodes_of_a_removed_host_are_not_listed(three_zones):
    Node.objects.filter(name__in=NAMES[1:]).update(state=Node.State.DOWN)
    Drive.objects.filter(node__name="node-3").update(state=Drive.State.REMOVED)

    found = run_json("cluster", "status")

    assert [one["name"] for one in found["nodes"]] == ["node-1", "node-2"]
    assert {one["node"] for one in found["drives"]} == {"node-1", "node-2"}
    assert len(found["zones"]) == 2


def test_a_single_store_is_told_from_an_own_database_by_its_socket(tmp_path):
    home, config = Home(tmp_path), configuration.config()
    home.database.mkdir()
    embedded = EmbeddedPostgres(home.database, home.sockets() / "postgresql", log=tmp_path / "log")

    def mode(url):
        database = dataclasses.replace(config.database, url=url)
        return overview.current(dataclasses.replace(config, home=tmp_path, database=database)).mode

    assert (mode(embedded.url()), mode("postgresql://127.0.0.1/own")) == ("single", "external")
