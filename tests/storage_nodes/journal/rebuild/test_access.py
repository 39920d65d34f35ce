"""After a rebuild, replication runs as the same principal and policies grant what they did."""

import json

import pytest

from buckets import control
from buckets.configuration.access import BucketPolicy
from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from objstore_core.base.errors import AccessDenied
from objstore_core.tenants import accounts
from objstore_core.tenants.administration import iam
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.iam import delegating, entities, sessions
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.models import IamRole, IamSession, ManagedPolicy
from objstore_core.tenants.iam.session_tags import SessionTags
from objstore_core.tenants.models import AccountUser
from objstore_core.tenants.principal import signing_credential
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.transfers.links import delegation_of
from tests.support import session
from tests.support.journals import copy_changes
from tests.support.rebuilding import take_snapshot

EVERYTHING = {"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}
TRUSTING = {"Statement": {"Effect": "Allow", "Action": "sts:*", "Principal": "*"}}


def replicate_as(tenant, name, delegation):
    bucket = control.create(tenant.id, name, region="us-east-1")
    control.set_versioning(bucket.id, "Enabled")
    rules = [ReplicationRule(destination="arn:aws:s3:::copy")]
    control.configure(bucket.id, ReplicationConfiguration(rules, run_as=delegation))


def principal_of(bucket):
    return Principal(delegation_of(control.get(bucket))).caller


@pytest.mark.parametrize("save", [copy_changes, take_snapshot])
def test_rules_keep_their_principal_and_its_restrictions(source, save):
    accounts.create_tenant("company")
    _, key = accounts.create_user("company", "ann", ["write"])
    admin = Actor(accounts.find_tenant("company"), "test")
    ann = iam.update(admin, accounts.find_user("company", "ann"), inline_policies={"p": EVERYTHING})
    reading = {"Statement": {"Effect": "Allow", "Action": "s3:Get*", "Resource": "*"}}
    limit = iam.create(admin, ManagedPolicy, name="reading", document=reading)
    role = iam.create(admin, IamRole, name="copy", trust_policy=TRUSTING)
    caller = load_caller(key.access_key)
    request = sessions.RoleRequest(arn=role.arn, session_name="night", policy_arns=[limit.arn])
    tags = SessionTags(tags={"team": "sales"})
    issued = sessions.assume_role(Actor.of_caller(caller, {}), request, tags)
    assumed = load_caller(signing_credential(issued.session.id, issued.token))
    passed = delegating.pass_role(caller, role, "arn:aws:s3:::passed", {}, "s3-replication")
    replicate_as(admin.tenant, "user", delegating.of_caller(caller))
    replicate_as(admin.tenant, "passed", passed)
    replicate_as(admin.tenant, "assumed", delegating.of_caller(assumed))
    iam.update(admin, ann, path="/sales/")
    save()

    source.rebuild()

    with session.pointed_at(source.target):
        assert not IamSession.objects.exists()
        assert principal_of("user").arn.endswith(":user/sales/ann")
        assert delegation_of(control.get("passed")).passed_for == "arn:aws:s3:::passed"
        assert principal_of("passed").arn.endswith(":assumed-role/copy/s3-replication")
        restored = principal_of("assumed")
        assert restored.arn == assumed.arn
        assert list(restored.condition_keys["aws:principaltag/team"]) == ["sales"]
        assert restored.session.policy.decide("s3:GetObject", "*").allowed
        assert not restored.session.policy.decide("s3:ReplicateObject", "*").allowed


def test_the_namesake_of_a_deleted_user_gets_neither_its_grants_nor_its_rules(source):
    accounts.create_tenant("company")
    _, key = accounts.create_user("company", "ann", ["write"])
    ann = accounts.find_user("company", "ann")
    admin = Actor(ann.tenant, "test")
    allowed = {"Effect": "Allow", "Principal": {"AWS": ann.arn}, "Action": "*"}
    iam.create(admin, IamRole, name="copy", trust_policy={"Statement": allowed})
    replicate_as(ann.tenant, "shared", delegating.of_caller(load_caller(key.access_key)))
    text = json.dumps({"Statement": allowed | {"Resource": "*"}})
    control.configure(control.get("shared").id, BucketPolicy.loads(text, "shared"))
    entities.delete(admin, AccountUser, "ann", force=True)
    accounts.create_user("company", "ann", ["write"])
    copy_changes()

    source.rebuild()

    with session.pointed_at(source.target):
        assert f"{ann.arn}:deleted" in control.get("shared").documents["policy"]
        assert f"{ann.arn}:deleted" in IamRole.objects.get(name="copy").trust_policy
        with pytest.raises(AccessDenied, match="The user has been deleted"):
            principal_of("shared")
