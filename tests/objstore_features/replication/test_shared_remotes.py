"""Remotes and event targets that all tenants may use: claims on their buckets, and warnings."""

import json
from io import StringIO

import pytest
from django.core.management import CommandError, call_command

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidRequest
from objstore_features.events.models import EventTarget
from objstore_features.replication.models import Link, Remote
from objstore_features.replication.peers import claims, remotes
from objstore_site.hosts import sharing
from tests.support.commands import run_on_terminal
from tests.support.in_process.replicating import link


@pytest.fixture(autouse=True)
def unprobed(site, monkeypatch):
    """Nothing connects to the endpoints."""
    monkeypatch.setattr(remotes, "probe", lambda remote: setattr(remote, "is_objstore", True))
    yield
    for model in (Link, Remote, EventTarget):
        model.objects.all().delete()


def add(name, endpoint, tenant=None):
    keys = {"access_key": "key", "secret_key": "secret"}
    return remotes.add(name, endpoint=endpoint, tenant=tenant, actor="test", **keys)


def replicate(api, remote, bucket="backup", expect=200):
    source = api.new_bucket("Enabled")
    link(api, source, (f"arn:objstore:s3:{remote}::{bucket}", {}), expect=expect)


def problems():
    return "\n".join(finding.problem for finding in sharing.check(config()))


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        ("https://west.invalid", "https://WEST.invalid.:443/", True),
        ("http://west.invalid", "https://west.invalid", True),
        ("http://west.invalid:9000", "http://west.invalid:09000", True),
        ("http://127.1:9000", "http://localhost:9000", True),
        ("http://[2001:db8::1]", "http://[2001:db8:0::0001]:80", True),
        ("http://[::ffff:c000:201]:9", "http://192.0.2.1:9", True),
        ("http://west.invalid:9000", "http://west.invalid:9001", False),
        ("http://west.invalid", "http://east.invalid", False),
    ],
)
def test_spellings_of_one_endpoint_are_one_server(one, other, is_same):
    assert (claims.server_of(one) == claims.server_of(other)) == is_same


@pytest.mark.parametrize("is_private", [False, True])
def test_a_second_name_for_a_remote_does_not_reach_a_claimed_bucket(api, other, is_private):
    add("first", "https://west.invalid", api.tenant.name if is_private else None)
    add("second", "https://west.invalid:443")
    replicate(api, "first")
    replicate(other, "second", expect=403)
    replicate(other, "second", "other-backup")
    replicate(api, "second")


def test_tenants_with_remotes_of_their_own_claim_nothing(api, other):
    for name, owner in (("first", api), ("second", other)):
        add(name, "https://west.invalid", owner.tenant.name)
        replicate(owner, name)


def test_a_remote_cannot_be_moved_onto_a_claimed_bucket(api, other):
    add("west", "https://west.invalid")
    east = add("east", "https://east.invalid")
    replicate(api, "west")
    replicate(other, "east")
    with pytest.raises(InvalidRequest, match="different tenants"):
        remotes.change(east, endpoint="https://west.invalid", actor="test")
    assert remotes.find("east").endpoint == "https://east.invalid"
    assert "another tenant" not in problems()

    Remote.objects.update(endpoint="https://west.invalid")  # as an earlier release allowed
    assert "another tenant" in problems()


@pytest.mark.parametrize("is_shared", [True, False])
def test_registering_for_all_tenants_warns_and_doctor_lists_it(operator, is_shared):
    tenant = {} if is_shared else {"tenant": operator.tenant.name}
    remote = {"endpoint": "http://west.invalid", "access_key": "key", "secret_key": "secret"}
    hook = {"url": "http://hook.invalid"}
    for noun, path, fields in (("remote", "remotes", remote), ("events", "event-targets", hook)):
        answer = operator.post(path, {"name": f"rest-{noun}", **fields, **tenant}, expect=201)
        assert ("warning" in answer.json()) == is_shared

        out, errors = StringIO(), StringIO()
        flags = [f"--{name.replace('_', '-')}={text}" for name, text in (fields | tenant).items()]
        call_command(noun, "add", f"cli-{noun}", *flags, "--json", stdout=out, stderr=errors)
        assert json.loads(out.getvalue())["name"] == f"cli-{noun}"
        assert errors.getvalue().startswith("Warning: Every tenant may") == is_shared
        assert (f"cli-{noun}" in problems()) == is_shared


@pytest.mark.parametrize(
    ("model", "noun", "flags", "change"),
    [
        (Remote, "remote", "--endpoint=http://a.invalid --access-key=k --secret-key=s", ["set"]),
        (EventTarget, "events", "--url=http://hook.invalid", ["add", "--update"]),
    ],
)
def test_a_person_must_agree_to_sharing(api, model, noun, flags, change):
    command = (noun, "add", *flags.split())
    for typed in ("", "\n", "no\n"):
        with pytest.raises(CommandError, match="Nothing was changed"):
            run_on_terminal(*command, "refused", typed=typed)
    assert not model.objects.filter(name="refused").exists()

    run_on_terminal(*command, "agreed", typed="y\n")
    run_on_terminal(*command, "explicit", "--all-tenants")
    run_on_terminal(*command, "scripted", "--json")
    run_on_terminal(*command, "own", "--tenant", api.tenant.name)
    for more, tenant_id in (([], api.tenant.id), (["--all-tenants"], None)):
        run_on_terminal(noun, *change, "own", *flags.split(), *more)
        assert model.objects.get(name="own").tenant_id == tenant_id
