"""Where a version goes that a former home merges into the bucket's present one."""

import pytest

from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from objects.models import Version
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from objstore_features.namespace.mirror import settings
from objstore_features.namespace.models import Holding
from objstore_features.replication.models import Handover, Link, PlainReplica, Transfer
from tests.objstore_site.recovery.procedure.test_missed_deletes_in_cells import Shared

ARN = "arn:aws:s3:::backup"
WAITING = {"is_selected": True, "waiting": ["put"]}


@pytest.fixture
def home(source):
    shared = Shared(source)
    Holding.objects.create(pk=shared.bucket.id, epoch=1, replication_links={})
    return shared


def add_link(home, **rule):
    rules = ReplicationConfiguration([ReplicationRule(destination=ARN, **rule)])
    settings.put_document(home.bucket, rules.KIND, rules.dumps())
    return Link.objects.create(bucket=home.bucket, destination=ARN)


def merge(home, link_id, state, status="PENDING", id_=None):
    """Returns the version's status and its transfers."""
    id_ = id_ or new_id()
    destinations = {"destinations": {str(link_id): state}} if state else {}
    home.receive_put(id=str(id_), ordinal=1, replication=status, **destinations)
    assert not Handover.objects.exists()
    actions = Transfer.objects.filter(version_id=id_).order_by("id")
    return Version.objects.get(id=id_).replication, [one.action for one in actions]


@pytest.mark.parametrize("status", ["PENDING", "FAILED"])
def test_it_goes_on_waiting_for_its_link_whatever_the_rule_says_now(home, status):
    link = add_link(home, prefix="narrowed/")

    assert merge(home, link.id, WAITING, status) == ("PENDING", ["put"])


@pytest.mark.parametrize("has_rule", [False, True])
def test_no_other_rule_gets_it(home, has_rule):
    if has_rule:
        add_link(home)

    assert merge(home, new_id(), WAITING) == (None, [])


@pytest.mark.parametrize("state", [WAITING, None], ids=["earlier handover", "earlier sender"])
@pytest.mark.parametrize(("prefix", "outcome"), [("", ("FAILED", [])), ("other/", (None, []))])
def test_the_owner_decides_if_an_earlier_release_took_part(home, state, prefix, outcome):
    Holding.objects.update(replication_links=None)
    add_link(home, prefix=prefix)

    assert merge(home, new_id(), state) == outcome


@pytest.mark.parametrize(("sent", "status"), [({"destinations": {}}, "FAILED"), ({}, None)])
def test_the_owner_decides_about_one_that_dormant_rules_missed(home, sent, status):
    add_link(home)

    home.receive_put(id=str(id_ := new_id()), ordinal=1, replication=None, **sent)

    assert (Version.objects.get(id=id_).replication, Transfer.objects.count()) == (status, 0)


def test_a_version_that_comes_back_is_restored_at_its_destination(home):
    link, id_ = add_link(home), new_id()
    statements.rows("SELECT record_tombstone(%s, 'key', %s, NULL)", home.bucket.id, id_)

    state = {"is_selected": True, "waiting": ["amend"]}
    assert merge(home, link.id, state, id_=id_) == ("PENDING", ["amend", "repair"])


@pytest.mark.parametrize("own", [None, "first", "second"])
def test_the_home_learns_of_a_copy_that_the_former_one_sent_to_a_plain_server(home, own):
    link = add_link(home)
    if own:
        PlainReplica.objects.create(link=link, identity=home.id, remote_id=own)

    merge(home, link.id, {"is_selected": True, "copies": ["first"]}, id_=home.id)

    found = PlainReplica.objects.get()
    assert [*(found.former_ids or ()), found.remote_id] == sorted({"first", own or "first"})
