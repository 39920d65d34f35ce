"""MinIO's identities in IAM, and the policy of a service account wherever its key is used."""

import json

import pytest

from buckets import containers
from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, EntityAlreadyExists, InvalidToken
from objstore_core.tenants import accounts, callers, credentials
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.iam import delegating, permissions, sessions
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.compiled import with_iam
from objstore_core.tenants.minio import groups, policies, service_accounts, users
from objstore_core.tenants.minio.service_accounts import Settings
from objstore_core.tenants.models import AccountUser, Audit
from objstore_core.tenants.principal import check_security_token

pytestmark = pytest.mark.django_db

SECRET = "a-secret-key"
OBJECT = "arn:aws:s3:::b/k"


def document(action, effect="Allow", resource="arn:aws:s3:::*"):
    return json.dumps({"Statement": [{"Effect": effect, "Action": action, "Resource": resource}]})


def acting_as(key_id):
    return Actor.of_caller(load_caller(key_id), {})


@pytest.fixture
def actor():
    accounts.create_tenant("minio", access_key="the-root")
    found = Actor(accounts.find_tenant("minio"), "import")
    users.put(found, "ann", SECRET)
    policies.attach(found, "ann", ["readwrite"], is_group=False)
    return found


@pytest.fixture
def narrowed(actor):
    settings = Settings(secret=SECRET, policy=document("s3:GetObject"))
    return service_accounts.create(actor, "ann", "narrowed", settings)[0].access_key


def test_repeating_a_change_adds_nothing_to_the_audit_log(actor, narrowed):
    def set_up():
        users.put(actor, "bob", SECRET, enabled=False)
        policies.put(actor, "reader", document("s3:GetObject"))
        groups.add_members(actor, "staff", ["bob"])
        groups.set_status(actor, "staff", enabled=False)
        policies.set_attached(actor, "staff", ["reader"], is_group=True)
        service_accounts.update(actor, narrowed, Settings(name="backup", secret=SECRET))
        return Audit.objects.filter(actor="import").count()

    before = Audit.objects.filter(actor="import").count()
    assert before < set_up() == set_up()


def test_a_policy_can_be_replaced_more_often_than_it_has_versions(actor):
    for number in range(7):
        policies.put(actor, "p", document("s3:GetObject", resource=f"arn:aws:s3:::b{number}/*"))
    assert "b6/*" in policies.describe(actor, "p").document


def test_a_name_in_another_case_does_not_change_its_namesake(actor):
    with pytest.raises(EntityAlreadyExists):
        users.put(actor, "Ann", "another-secret")
    assert load_caller("ann").secret == SECRET


def test_the_policy_survives_rotation(narrowed):
    successor = credentials.rotate(narrowed, now=clock.now()).access_key
    limit = load_caller(successor).key_policy
    assert limit.decide("s3:GetObject", OBJECT).allowed
    assert not limit.decide("s3:PutObject", OBJECT).allowed


def test_a_narrowed_key_starts_no_background_work(narrowed):
    with pytest.raises(AccessDenied):
        delegating.of_caller(load_caller(narrowed))


def test_a_narrowed_key_does_not_see_the_temp_url_keys_of_its_user(actor, narrowed):
    ann = load_caller("ann")
    containers.change_keys(actor.tenant.id, None, {next(iter(containers.TEMP_URL_KEYS)): "k"}, ann)
    assert containers.visible_keys(actor.tenant.id, None, ann)
    assert not containers.visible_keys(actor.tenant.id, None, load_caller(narrowed))


def test_a_release_that_knows_no_narrowing_refuses_the_key(narrowed, monkeypatch):
    issued = sessions.get_session_token(acting_as(narrowed), None)

    def as_before(fields, details, keys):
        return with_iam(fields, json.dumps(json.loads(details) | {"narrowed": None}), keys)

    monkeypatch.setattr(callers, "with_iam", as_before)
    for credential, token in ((narrowed, None), (f"session:{issued.session.id}", issued.token)):
        caller = load_caller(credential)
        assert not caller.session.policy.decide("s3:GetObject", OBJECT).allowed
        with pytest.raises(InvalidToken):
            check_security_token(caller, token)


def test_a_user_manages_only_its_own_service_accounts(actor, narrowed):
    users.put(actor, "bob", SECRET)
    own = service_accounts.create(acting_as("bob"), None, None, Settings())[0].access_key
    service_accounts.remove(acting_as("bob"), own)
    for call in (
        lambda: service_accounts.create(acting_as("bob"), "ann", None, Settings()),
        lambda: service_accounts.create(acting_as("bob"), "the-root", None, Settings()),
        lambda: service_accounts.remove(acting_as("bob"), narrowed),
        lambda: users.put(acting_as("bob"), "ann", "another-secret"),
    ):
        with pytest.raises(AccessDenied):
            call()


@pytest.mark.parametrize("action", ["admin:CreateUser", "iam:CreateUser"])
def test_a_deny_of_either_action_restricts_console_admin(actor, action):
    policies.attach(actor, "ann", ["consoleAdmin"], is_group=False)
    permissions.put_inline(actor, AccountUser, "ann", "no", document(action, "Deny", "*"))
    with pytest.raises(AccessDenied):
        users.put(acting_as("ann"), "bob", SECRET)
