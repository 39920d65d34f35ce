"""What a home tells about its store: a key and a password that work, or that there is none."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from django.contrib.auth.models import User
from django.core.management.base import CommandError

from objstore_core.base import clock
from objstore_core.base import config as configuration
from objstore_core.django_helpers import statements
from objstore_core.jobs.partitions import BY_DAY
from objstore_core.tenants import accounts, credentials, second_factor, tokens
from objstore_core.tenants.models import AccessKey
from objstore_site.home import credentials as told
from objstore_site.home import membership
from objstore_site.home.directory import Home
from objstore_site.home.drives import remember_drives
from objstore_site.hosts import root_record
from objstore_site.keys import evidence, exporting
from objstore_site.preparation import drive_records, host
from objstore_site.startup.facts import Facts, HomeFacts
from storage_nodes.models import Drive, Node, Zone
from tests.support.commands import run

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def home(tmp_path: Path) -> Iterator[Path]:
    here = replace(configuration.config(), home=tmp_path)
    small = {"nodes": 1, "drives": 1}
    with configuration.override(
        here,
        cluster=small,
        nodes={"key_file": tmp_path / "node.key"},
        console={"secret_key_file": tmp_path / "django.key"},
    ):
        yield tmp_path


def prepared(home: Path, **cluster: str) -> dict[str, str]:
    """What `credentials.json` says after a start."""
    with configuration.override(cluster=cluster):
        run("prepare_store")
    return told.read(Home(home).credentials)


def test_a_start_tells_what_the_first_told(home: Path) -> None:
    first = prepared(home)

    assert prepared(home) == first
    assert User.objects.get(username="admin").check_password(first["admin_password"])


@pytest.mark.parametrize("table", BY_DAY)
def test_the_first_day_of_a_store_has_a_partition_of_its_own(home: Path, table: str) -> None:
    prepared(home)

    today = f"{table}_{clock.now():%Y%m%d}"
    assert statements.one("SELECT to_regclass(%s)::text", today) == today
    assert statements.one(f"SELECT count(*) FROM {table}_default") == 0


def test_after_a_rotation_the_successor_is_told(home: Path) -> None:
    first = prepared(home)
    successor = credentials.rotate(first["access_key"], now=clock.now())

    again = prepared(home)

    assert (again["access_key"], again["secret_key"]) == (
        successor.access_key,
        successor.secret_key,
    )


def test_nobody_is_told_a_key_that_was_made_for_another(home: Path) -> None:
    first = prepared(home)
    credentials.issue_key(accounts.find_user("default"))
    credentials.disable(first["access_key"])

    assert prepared(home)["access_key"] == ""


def test_who_lost_the_file_gets_a_new_key(home: Path) -> None:
    first = prepared(home)
    Home(home).credentials.unlink()

    again = prepared(home)

    assert again["access_key"] not in ("", first["access_key"])


def test_a_deleted_key_is_not_made_again(home: Path) -> None:
    credentials.delete(prepared(home)["access_key"])

    assert prepared(home)["access_key"] == ""
    assert not AccessKey.objects.exists()


def test_a_given_key_is_made(home: Path) -> None:
    prepared(home)

    again = prepared(home, access_key="chosen", secret_key="chosen-secret")

    assert (again["access_key"], again["secret_key"]) == ("chosen", "chosen-secret")


def test_a_given_key_replaces_the_former_and_no_other(home: Path) -> None:
    prepared(home)
    other = credentials.issue_key(accounts.find_user("default")).access_key

    for given, valid in (("one", "one"), ("two", "two"), ("", "two"), ("one", "one")):
        prepared(home, access_key=given)
        assert set(AccessKey.objects.values_list("id", flat=True)) == {valid, other}


def wiped_and_prepared(home: Path, root_user: str) -> dict[str, str]:
    Home(home).credentials.unlink(missing_ok=True)
    return prepared(home, listed_as="host1", access_key=root_user, admin_user=root_user)


def test_a_wiped_listed_host_retires_the_credentials_that_it_replaces(home: Path) -> None:
    first = wiped_and_prepared(home, "one")
    User.objects.create(username="admin")

    second = wiped_and_prepared(home, "two")

    assert AccessKey.objects.get().id == User.objects.get(is_superuser=True).username == "two"
    assert [tokens.find(one["api_token"]).revoked for one in (first, second)] == [True, False]
    assert prepared(home, listed_as="host1") == second


def test_a_wiped_listed_host_does_not_replace_a_revoked_token(home: Path) -> None:
    tokens.revoke(tokens.find(wiped_and_prepared(home, "one")["api_token"]))

    for _ in range(2):
        assert wiped_and_prepared(home, "one")["api_token"] == ""


def test_another_listed_host_learns_which_identity_sources_came_from_variables(home: Path) -> None:
    (home / "first").write_text("ldap\n-openid")
    root_record.save({"api_token": ""}, home / "first")

    root_record.restore({}, home / "second")

    assert (home / "second").read_text() == "ldap\n-openid"


def test_a_disabled_key_does_not_replace_the_former(home: Path) -> None:
    prepared(home, access_key="one")
    credentials.issue_key(accounts.find_user("default"), key_id="two")
    credentials.disable("two")

    with pytest.raises(CommandError, match="two is disabled"):
        prepared(home, access_key="two")

    assert prepared(home)["access_key"] == "one"


def test_the_successor_of_a_given_key_lasts_until_another_is_given(home: Path) -> None:
    prepared(home, access_key="one")
    successor = credentials.rotate("one", now=clock.now()).access_key

    for given, valid in (("one", successor), ("one", successor), ("two", "two")):
        prepared(home, access_key=given)
        assert AccessKey.objects.get(enabled=True).id == valid


def test_a_cell_that_gets_the_directory_keeps_the_key_of_another_cell(home: Path) -> None:
    own = prepared(home, access_key="west")
    credentials.issue_key(accounts.find_user("default"), key_id="east")
    told.write(Home(home).credentials, own | {"access_key": "east"})

    prepared(home, access_key="west")

    assert AccessKey.objects.filter(id="east").exists()


def test_another_first_tenant_gets_a_key_of_its_own(home: Path) -> None:
    first = prepared(home)

    again = prepared(home, tenant="another")

    assert again["access_key"] != first["access_key"]
    assert {one.name for one in accounts.tenants()} == {"default", "another"}


def test_a_password_chosen_in_the_console_is_kept_and_not_told(home: Path) -> None:
    prepared(home)
    user = User.objects.get(username="admin")
    user.set_password("my own")
    user.save()

    for _ in range(2):
        assert prepared(home)["admin_password"] == ""
        assert User.objects.get(username="admin").check_password("my own")

    assert prepared(home, admin_password="given")["admin_password"] == "given"
    assert User.objects.get(username="admin").check_password("given")


def test_another_host_leaves_the_password_in_use_alone(home: Path) -> None:
    first = prepared(home)
    User.objects.update(last_login=clock.now())
    Home(home).credentials.unlink()  # there never was one on the other host

    assert prepared(home)["admin_password"] == ""
    assert User.objects.get(username="admin").check_password(first["admin_password"])


def test_a_password_that_nobody_can_know_is_replaced(home: Path) -> None:
    """The first start ended before it told it."""
    prepared(home)
    Home(home).credentials.unlink()

    told = prepared(home)["admin_password"]

    assert User.objects.get(username="admin").check_password(told)


def test_the_nodes_of_this_home_are_known_when_asked_for_and_stay_where_they_were_put(
    home: Path,
) -> None:
    prepared(home)
    assert not Node.objects.exists()
    run("prepare_store", "--nodes")
    Node.objects.update(zone=Zone.objects.create(name="rack 7"))

    run("prepare_store", "--nodes")

    assert [node.zone.name for node in Node.objects.all()] == ["rack 7"]


def test_the_remains_of_a_removed_drive_do_not_stop_a_start(home: Path) -> None:
    with configuration.override(cluster={"drives": 2}):
        run("prepare_store", "--nodes")
        path = Path(Drive.objects.earliest("pk").path)
        (path / "objstore.json").rename(path / "remains")
        Drive.objects.filter(path=str(path)).update(state=Drive.State.REMOVED)

        run("prepare_store", "--nodes")

    assert Drive.objects.count() == 2
    assert (path / "remains").exists()


def test_the_database_confirms_only_the_right_keys_and_credentials(home: Path) -> None:
    run("prepare_store", "--nodes")
    files = exporting.store_files(configuration.config())
    wrong = {
        "master.key": "ab" * 32,
        "node.key": json.dumps(json.loads(files["node.key"]) | {"key": "ab" * 32}),
        "credentials.json": json.dumps(dict.fromkeys(json.loads(files["credentials.json"]), "x")),
    }

    for name, text in wrong.items():
        assert set(evidence.from_database(name, files[name]).values()) == {True}
        assert set(evidence.from_database(name, text).values()) == {False}


def test_an_older_list_of_drives_is_completed(home: Path) -> None:
    current, drives = configuration.config(), (home / "one", home / "two")
    run("prepare_store", "--nodes", "--drives", *map(str, drives))
    host.save(current, "")
    remember_drives(home, drives[:1])

    layout = drive_records.match(current, Facts(home=HomeFacts(path=home))).corrected_layout

    assert layout is not None
    assert layout.named == drives


def test_another_homes_nodes_are_not_taken_over(home: Path, tmp_path: Path) -> None:
    other = replace(configuration.config(), home=tmp_path / "other")
    with configuration.override(cluster={"nodes": 2}):
        run("prepare_store", "--nodes")
    Node.objects.filter(name="node-1").update(name="far")  # the first may be added, the second not
    before = list(Drive.objects.values())

    with (
        configuration.override(other, cluster={"nodes": 2}),
        pytest.raises(CommandError, match="another home"),
    ):
        run("prepare_store", "--nodes")

    assert list(Drive.objects.values()) == before
    assert not list((tmp_path / "other").glob("drives/*/*/objstore.json"))


def test_an_admin_who_was_replaced_does_not_return(home: Path) -> None:
    prepared(home)
    User.objects.create_superuser("somebody", password="else")
    User.objects.get(username="admin").delete()

    assert prepared(home)["admin_password"] == ""
    assert not User.objects.filter(username="admin").exists()


def test_an_upgraded_home_gets_an_api_token_that_stays_revoked(home):
    older = prepared(home)
    del older["api_token"]
    told.write(Home(home).credentials, older)

    token = tokens.find(prepared(home)["api_token"])
    assert (token.role, str(token.user)) == ("operator", "default/root")
    tokens.revoke(token)
    assert [prepared(home)["api_token"] for _ in range(2)] == ["", ""]


def test_a_joined_host_warns_of_what_it_does_not_apply(home, monkeypatch):
    monkeypatch.setattr(membership, "has_joined", lambda home: True)
    prepared(home, access_key="minio-root", minio_webhooks=True)
    root_key, webhooks = Home(home).warnings.read_text().splitlines()
    assert "root key has no effect" in root_key
    assert "MINIO_NOTIFY_* has no effect" in webhooks

    prepared(home)
    assert not Home(home).warnings.exists()


def test_a_start_creates_what_is_declared_and_leaves_its_warnings(home: Path) -> None:
    (home / "store.yaml").write_text("keys: {declared: {user: root, secret_key: long-enough}}")
    with configuration.override(cluster={"apply": home / "store.yaml"}):
        prepared(home)
        credentials.delete("declared")
        prepared(home, default_buckets="inbox:public")

    public, deleted = Home(home).warnings.read_text().splitlines()
    assert "anyone can write" in public
    assert "The key was deleted" in deleted


@pytest.fixture
def hook(home, monkeypatch):
    """Runs the chart's job, and returns the ids of all keys. Earlier charts passed no option."""
    monkeypatch.setattr(
        "objstore_site.management.commands.prepare_store.call_command", lambda *_, **__: None
    )

    def run_hook(name, key, secret="first-secret", password="first-password"):
        Home(home).credentials.unlink(missing_ok=True)
        given = {"access_key": key, "secret_key": secret, "admin_password": password}
        with configuration.override(cluster=given):
            run("prepare_store", *([f"--hook={name}"] if name else []))
        return list(AccessKey.objects.values_list("pk", flat=True))

    return run_hook


@pytest.mark.parametrize("installation", ["install", None])
def test_a_chart_upgrade_replaces_the_credentials_that_changed(hook, installation):
    hook(installation, "first")

    assert hook("upgrade", "second") == ["second"]
    assert hook("upgrade", "third") == ["third"]
    assert hook("upgrade", "third", "other-secret", "other-password") == ["third"]
    assert credentials.present(AccessKey.objects.get().user, "third").secret_key == "other-secret"
    assert User.objects.get().check_password("other-password")


@pytest.mark.parametrize("installation", ["install", None])
def test_a_chart_upgrade_brings_back_nothing_that_an_operator_replaced(hook, installation):
    hook(installation, "first")
    successor = credentials.rotate("first", now=clock.now()).access_key
    credentials.delete("first")
    User.objects.update(password="chosen")
    second_factor.audit_login("admin", "console_account.password", User.objects.get())

    assert hook("upgrade", "first") == [successor]
    assert hook("upgrade", "second") == ["second"]
    assert User.objects.get().password == "chosen"


def test_the_first_chart_upgrade_brings_back_no_key_that_was_given_later_and_deleted(hook):
    hook(None, "first")
    leaked = credentials.rotate("first", now=clock.now()).access_key
    successor = credentials.rotate(leaked, now=clock.now()).access_key
    credentials.delete("first")
    credentials.delete(leaked)

    assert hook("upgrade", leaked) == hook("upgrade", leaked) == [successor]
    assert hook("upgrade", "second") == ["second"]


def test_the_first_chart_upgrade_fails_instead_of_ignoring_a_new_password(hook):
    hook(None, "first")

    with pytest.raises(CommandError, match="Upgrade once without"):
        hook("upgrade", "first", password="other-password")
    hook("upgrade", "first", password="")
    hook("upgrade", "first", password="other-password")

    assert User.objects.get().check_password("other-password")


def test_a_chart_upgrade_refuses_a_new_secret_for_a_rotated_key(hook):
    hook("install", "first")
    successor = credentials.rotate("first", now=clock.now()).access_key

    with pytest.raises(CommandError, match="would replace nothing"):
        hook("upgrade", "first", "other-secret")

    assert successor in hook("upgrade", "first")
