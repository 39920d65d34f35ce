"""One registry line journals a table, whatever columns it has or gains."""

import json
from base64 import b32decode

import psycopg
import pytest
from django.contrib.auth.models import Group, Permission, User
from django.db import connection
from django_otp.oath import totp

from buckets import control
from buckets.configuration.access import BucketPolicy
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import Change
from objstore_core.tenants import accounts, second_factor
from objstore_core.tenants.administration import iam
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.models import IamGroup, IamRole, ManagedPolicy, OidcProvider
from objstore_core.tenants.models import AccountUser
from objstore_features.identity import host_keys, ssh_keys
from objstore_site.schema import functions
from storage_nodes.cluster import default_policy, policy_record
from storage_nodes.journal import queries, registry, schema, triggers
from storage_nodes.journal.rebuild import tables
from tests.support import session
from tests.support.journals import copy_changes
from tests.support.rebuilding import take_snapshot
from tests.support.ssh_keys import new_key
from tests.support.tables import rows


def test_every_table_is_journaled_or_exempt(db):
    found = set(connection.introspection.table_names()) | set(
        connection.introspection.django_table_names()
    )
    assert found - set(registry.BY_NAME) == set(registry.EXEMPT), (
        "see storage_nodes/journal/registry.py"
    )
    assert all(registry.EXEMPT.values())


def test_entries_match_the_schema_and_follow_their_parents(db):
    earlier = {"auth_permission"}
    for table in registry.TABLES:
        columns = schema.columns(connection.connection, table.name)
        parents = {key.parent for key in schema.foreign_keys(connection.connection, table.name)}
        assert {*table.ignore, *table.secret} <= {column.name for column in columns}, table
        assert any(column.is_key for column in columns), table
        assert table.kind in (*registry.ROW_KINDS, None), table
        assert parents <= earlier, table
        earlier.add(table.name)


@pytest.mark.parametrize("save", [copy_changes, take_snapshot])
def test_console_users_keep_their_permissions_under_other_ids(source, save):
    user = User.objects.create(username="auditor", password="hash")
    group = Group.objects.create(name="auditors")
    user.groups.add(group)
    group.permissions.add(Permission.objects.get(codename="view_audit"))
    user.user_permissions.set(Permission.objects.filter(codename__in=["view_job", "add_job"]))
    user.user_permissions.remove(Permission.objects.get(codename="add_job"))
    policy_record.record("ec-2-2", "operator", [], actor="test")
    save()
    with psycopg.connect(source.target) as target:
        target.execute("UPDATE auth_permission SET id = id + 5000")

    source.rebuild()

    with session.pointed_at(source.target):
        restored = User.objects.get(password="hash")
        assert restored.get_all_permissions() == {"tenants.view_audit", "jobs.view_job"}
        assert User.objects.create(username="next").pk > user.pk
        assert default_policy.current() == "ec-2-2"


def test_a_new_table_is_journaled_with_its_old_rows_and_later_columns(source, monkeypatch):
    def migrate(statement):
        for url in (source.url, source.target):
            with psycopg.connect(url) as database:
                database.execute(statement)

    migrate("CREATE TABLE note (name text PRIMARY KEY, zone_id int REFERENCES zone)")
    statements.changed("INSERT INTO note VALUES ('old', NULL), ('edited', 1), ('deleted', 1)")
    note = registry.Table("note")
    monkeypatch.setitem(registry.BY_NAME, "note", note)
    for module in (queries, tables, triggers):
        monkeypatch.setattr(module, "TABLES", (*registry.TABLES, note))
    functions.install()
    migrate("ALTER TABLE note ADD stars int NOT NULL DEFAULT 3")
    statements.changed("UPDATE note SET stars = 5 WHERE name = 'edited'")
    statements.changed("DELETE FROM note WHERE name = 'deleted'")
    copy_changes()

    source.rebuild()

    assert rows(source.target, ["note"])["note"] == [
        {"name": "edited", "zone_id": 1, "stars": 5},
        {"name": "old", "zone_id": None, "stars": 3},
    ]


def test_rows_of_an_older_journal_get_column_defaults(source):
    source.story(1, "", "Enabled", "Suspended")
    with psycopg.connect(source.target) as target:
        for name in registry.BY_NAME:
            target.execute(
                f"ALTER TABLE {name} ADD added text NOT NULL DEFAULT '100%',"
                " ADD drawn uuid NOT NULL UNIQUE DEFAULT gen_random_uuid()"
            )

    assert source.rebuild().not_placed == {}

    restored = rows(source.target, registry.BY_NAME)
    assert {row["added"] for table in restored.values() for row in table} == {"100%"}


def test_the_admin_hides_journaled_password_hashes(operator):
    User.objects.create(username="auditor", password="the-hash")
    page = operator.get(f"/admin/jobs/change/{Change.objects.first().pk}/change/").text
    assert "auditor" in page
    assert "the-hash" not in page


def test_a_second_factor_survives_and_used_codes_stay_used(source):
    user = User.objects.create(username="careful")
    sealed = second_factor.new_key(user)
    key = b32decode(second_factor.setup_key(user, sealed))
    device, codes = second_factor.enable(user, sealed, f"{totp(key):06}", "test")
    assert second_factor.verify(None, user, codes[0])
    copy_changes()

    source.rebuild()

    with session.pointed_at(source.target):
        assert second_factor.verify(None, user, f"{totp(key, drift=1):06}")
        assert user.otp_device.recovery_digests == device.recovery_digests[1:]


@pytest.mark.parametrize("save", [copy_changes, take_snapshot])
def test_iam_grants_the_same_after_a_rebuild(source, save):
    accounts.create_tenant("company")
    _, key = accounts.create_user("company", "ann", ["write"])
    actor = Actor(accounts.find_tenant("company"), "test")
    reading = {"Statement": {"Effect": "Allow", "Action": "iam:Get*", "Resource": "*"}}
    trusting = {"Statement": {"Effect": "Allow", "Action": "sts:*", "Principal": "*"}}
    policy = iam.create(actor, ManagedPolicy, name="p", document=reading)
    iam.create(actor, IamGroup, name="g", members=["ann"], attached_policies=[policy.arn])
    iam.create(actor, IamRole, name="r", trust_policy=trusting, inline_policies={"i": reading})
    iam.create(actor, OidcProvider, url="https://idp.test", client_ids=["app"])
    models = (AccountUser, IamGroup, IamRole, ManagedPolicy, OidcProvider)
    before = [list(model.objects.order_by("pk").values()) for model in models]
    save()

    source.rebuild()

    with session.pointed_at(source.target):
        assert [list(model.objects.order_by("pk").values()) for model in models] == before
        assert load_caller(key.access_key).iam_policy.decide("iam:GetUser", "*").allowed


def test_policies_name_a_moved_user_after_a_rebuild(source):
    accounts.create_tenant("company")
    accounts.create_user("company", "ann", ["write"])
    ann = accounts.find_user("company", "ann")
    actor, allowed = Actor(ann.tenant, "test"), {"Effect": "Allow", "Principal": {"AWS": ann.arn}}
    iam.create(actor, IamRole, name="r", trust_policy={"Statement": allowed | {"Action": "*"}})
    text = json.dumps({"Statement": allowed | {"Action": "*", "Resource": "*"}})
    bucket = control.create(ann.tenant_id, "shared", region="us-east-1")
    control.configure(bucket.id, BucketPolicy.loads(text, "shared"))
    iam.update(actor, ann, path="/sales/")
    copy_changes()

    source.rebuild()

    with session.pointed_at(source.target):
        assert "user/sales/ann" in control.get("shared").documents["policy"]
        assert "user/sales/ann" in IamRole.objects.get(name="r").trust_policy


def test_ssh_keys_and_host_keys_survive(source):
    user = accounts.find_user(accounts.create_tenant("partner").tenant.name)
    kept, revoked = (ssh_keys.add("test", user, new_key().public) for _ in range(2))
    ssh_keys.revoke("test", revoked)
    own = host_keys.private_keys(config().sftp)
    copy_changes()

    source.rebuild()

    with session.pointed_at(source.target):
        assert host_keys.private_keys(config().sftp) == own
        assert ssh_keys.find(kept.login, kept.fingerprint) == kept
        assert ssh_keys.find(revoked.login, revoked.fingerprint) is None
