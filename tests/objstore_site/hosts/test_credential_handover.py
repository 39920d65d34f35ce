"""Removing the host that keeps `credentials.json` revokes what only that file held."""

import uuid
from contextlib import contextmanager
from dataclasses import replace

import pytest
from django.contrib.auth.models import User

from objstore_core.base.config import config, override
from objstore_core.tenants import accounts, tokens
from objstore_core.tenants import credentials as keys
from objstore_core.tenants.models import Audit
from objstore_site.failover import roster
from objstore_site.home import credentials, membership
from objstore_site.home.directory import Home
from objstore_site.hosts import removal
from objstore_site.preparation.provisioning import Provisioning
from storage_nodes.models import Node, Zone

pytestmark = pytest.mark.django_db

FIRST = membership.FIRST_NODE
ALL = {"token", "key", "login"}


class Hosts:
    def __init__(self, root):
        self.root, zone = root, Zone.objects.create(name="handover")
        self.roster = roster.founded_by(roster.Profile(name=FIRST, address=FIRST), is_ha=True)
        for name in (FIRST, "b", "c"):
            (root / name / "keys").mkdir(parents=True)
            Node.objects.create(id=uuid.uuid4(), name=name, zone=zone, state=Node.State.DOWN)
            self.roster = self.roster.with_profile(roster.Profile(name=name, address=name))
            node = "" if name == FIRST else name
            membership.write(root / name, membership.Membership(address=name, zone="z", node=node))

    @contextmanager
    def on(self, name, **settings):
        roster.write(self.root / name, self.roster)
        with override(replace(config(), home=self.root / name), cluster=settings) as current:
            yield current

    def start(self, name, **settings):
        with self.on(name, **({"listed_as": name} | settings)) as current:
            Provisioning(current, print)._prepare_credentials(current, Home(current.home))
        return self.file(name)

    def remove(self, name, on):
        with self.on(on):
            removal.remove_host(None, name, force=True, wait=print, actor="test")
        if host := self.roster.find(name):
            self.roster = self.roster.without(host)
        return self.file(on)

    def file(self, name):
        return credentials.read(Home(self.root / name).credentials)


@pytest.fixture
def hosts(tmp_path, settings):
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    return Hosts(tmp_path)


def given(password, user="keeper"):
    return {
        "access_key": user,
        "admin_user": user,
        "secret_key": password,
        "admin_password": password,
    }


def working(file):
    token = tokens.find(file["api_token"])
    key = keys.present(accounts.find_user("default"), file["access_key"])
    admin = User.objects.filter(username=file["admin_user"]).first()
    results = {
        "token": token and tokens.is_valid(token),
        "key": key and key.secret_key == file["secret_key"],
        "login": admin and admin.check_password(file["admin_password"]),
    }
    return {name for name, works in results.items() if works}


@pytest.mark.parametrize("options", [{}, {"listed_as": ""}, {"access_key": "chosen"}])
def test_generated_credentials_are_replaced_at_each_removal_of_their_host(hosts, options):
    first = hosts.start(FIRST, **options)
    second = hosts.remove(FIRST, on="c")
    assert (working(first), working(second)) == (set(), ALL)
    third = hosts.remove("c", on="b")
    assert (working(second), working(third)) == (set(), ALL)


def test_the_new_file_outlasts_a_repetition_and_restarts(hosts):
    hosts.start(FIRST)
    new = hosts.remove(FIRST, on="c")
    assert hosts.remove(FIRST, on="b") == hosts.start("b") == {}
    assert hosts.start("c") == new
    assert working(new) == ALL


def test_removing_another_host_revokes_nothing(hosts):
    first = hosts.start(FIRST)
    assert hosts.remove("b", on="c") == {}
    assert working(first) == ALL


@pytest.mark.parametrize("others", [given("the-password"), {}])
def test_a_given_root_password_stays_valid(hosts, others):
    first = hosts.start(FIRST, **given("the-password"))
    hosts.start("b", **others)
    hosts.remove(FIRST, on="b")
    hosts.remove("b", on="c")
    assert working(first) == {"key", "login"}


@pytest.mark.parametrize("user", ["keeper", "another"])
def test_a_root_password_that_only_the_removed_host_still_had_is_replaced(hosts, user):
    first = hosts.start(FIRST, **given("old-password"))
    hosts.start("b", **given("new-password", user))
    new = hosts.remove(FIRST, on="b")
    assert (working(first), working(new | given("new-password", user))) == (set(), ALL)


@pytest.mark.parametrize("restarts", [True, False])
def test_a_host_that_removes_itself_gets_no_new_credentials(hosts, restarts):
    first = hosts.start(FIRST)
    User.objects.update(last_login="2026-01-01T00:00Z")
    assert hosts.remove(FIRST, on=FIRST) == first
    assert working(first) == set()
    assert working(hosts.start("b") if restarts else hosts.remove(FIRST, on="b")) == ALL


def test_the_operators_own_changes_are_kept(hosts):
    first = hosts.start(FIRST)
    tokens.revoke(tokens.find(first["api_token"]))
    keys.disable(first["access_key"])
    admin = User.objects.get()
    admin.set_password("chosen")
    admin.save()
    assert working(hosts.remove(FIRST, on="b") | {"admin_password": "chosen"}) == {"login"}


def test_the_token_of_an_earlier_release_is_revoked(hosts):
    first = hosts.start(FIRST)
    Audit.objects.filter(action="cluster.set_credentials").delete()
    hosts.remove(FIRST, on="b")
    assert working(first) == {"key", "login"}


def test_the_new_file_has_the_endpoint_and_region_of_the_running_host(hosts):
    hosts.start(FIRST)
    with override(s3={"url": "http://b:9100", "region": "eu-1"}):
        hosts.start("b")
    new = hosts.remove(FIRST, on="b")
    assert (new["endpoint"], new["region"]) == ("http://b:9100", "eu-1")
