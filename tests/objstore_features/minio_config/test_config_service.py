"""What `mc admin config` and `mc idp` do to event targets and identity sources."""

import pytest
from django.db import transaction

from objstore_core.base.config import override
from objstore_core.base.errors import AccessDenied, InvalidArgument, StoreError
from objstore_core.django_helpers.commands import ACTOR
from objstore_core.tenants import accounts, credentials
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.iam.actors import Actor
from objstore_features.events import targets
from objstore_features.identity import sources
from objstore_features.minio_config import operators, service, syntax
from tests.support.in_process.company_logins import remove_sources

OPENID = "identity_openid:a config_url=https://sso.invalid client_id=app client_secret=hidden"


def actor_of(tenant, issuer=ACTOR, **key):
    issued = credentials.issue_key(accounts.find_user(tenant.name), issuer, **key)
    return Actor.of_caller(load_caller(issued.access_key), {})


@pytest.fixture
def actor(api):
    with override(cluster={"tenant": api.tenant.name}), transaction.atomic():
        remove_sources()
        yield actor_of(api.tenant)
        transaction.set_rollback(True)


def write(actor, line, call=service.put):
    [(section, values)] = syntax.parse(line)
    with transaction.atomic():
        call(actor, section, values)
    return section


@pytest.mark.parametrize(
    ("line", "change"),
    [
        (
            "notify_webhook:a endpoint=http://a.invalid/?b=c auth_token=hidden",
            "endpoint=http://a.invalid/d",
        ),
        (
            "notify_kafka:a brokers=a.invalid:1,b.invalid:2 topic=a tls=on sasl=on sasl_username=u"
            " sasl_password=hidden sasl_mechanism=sha512 compression_codec=gzip",
            "topic=b",
        ),
        (
            "notify_amqp:a url=amqp://u:hidden@a.invalid exchange=a exchange_type=fanout",
            "durable=on",
        ),
        ("notify_nats:a address=a.invalid:1 subject=a token=hidden jetstream=on", "subject=b"),
        ("notify_mqtt:a broker=tcp://a.invalid:1 topic=a username=u password=hidden", "topic=b"),
    ],
)
def test_a_target_shows_its_keys_and_keeps_those_not_given(actor, line, change):
    [(section, given)] = syntax.parse(f"{line} {change}")
    write(actor, line)
    write(actor, f"{section} {change}")

    shown = service.get(actor, section)
    assert {item for item in given.items() if "hidden" not in item[1]} <= shown.items()
    target = targets.find("a" if section.kind == "webhook" else f"a.{section.kind}")
    assert (target.tenant, target.format) == (actor.tenant, "minio")
    assert "hidden" in str(targets.settings(target))
    assert "hidden" not in str(shown)
    write(actor, f"{section} enable=off")
    assert section not in service.listing(actor, section.subsystem)


def test_values_may_have_spaces_with_or_without_quotes():
    [(_, values)] = syntax.parse(
        'identity_ldap lookup_bind_dn=cn=A B, DC=org server_addr= lookup_bind_password="a b=c"\r\n'
    )
    assert list(values.values()) == ["cn=A B, DC=org", "", "a b=c"]


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("notify_postgres:a table=a", "notify_postgres"),
        ("notify_webhook:a endpoint=http://a.invalid auth_tokn=a", "auth_tokn"),
        ("notify_webhook:a endpoint=http://a.invalid client_cert=/a.pem", "client_cert"),
        ("notify_webhook:a enable=maybe", "enable"),
        ("notify_webhook:a endpoint", "KEY=VALUE"),
        ("notify_kafka:a topic=a", "brokers is required"),
        (f"{OPENID} vendor=keycloak", "vendor"),
        (f"{OPENID} role_policy=readonly claim_name=groups", "claim_name"),
    ],
)
def test_what_cannot_be_honoured_is_refused_by_name(actor, line, named):
    with pytest.raises(StoreError, match=named):
        write(actor, line)


def test_a_script_can_run_again_and_keeps_the_operators_own_options(actor):
    write(actor, OPENID, service.add)
    sources.update("test", "openid_a", allowed_policies=["readonly"])
    write(actor, OPENID, service.add)
    with pytest.raises(StoreError, match="already exists"):
        write(actor, f"{OPENID} claim_name=groups", service.add)
    write(actor, "identity_openid:a enable=off", service.update)
    write(actor, "identity_openid:a claim_name=roles", service.update)

    source = sources.find("openid_a")
    assert (source.enabled, sources.secret_of(source)) == (False, "hidden")
    assert source.options["allowed_policies"] == ["readonly"]
    assert source.options["policy_claim"] == "roles"


def test_a_root_key_that_a_tenants_admin_issued_is_not_the_operators(other, api, actor):
    operators.require(actor)
    credentials.delete(key_id := actor.caller.key_id, "console:admin")
    for stranger in (
        actor_of(other.tenant),
        actor_of(api.tenant, "console:admin"),
        actor_of(api.tenant, "console:admin", key_id=key_id),
    ):
        with pytest.raises(AccessDenied):
            write(stranger, OPENID)


def test_a_key_id_that_another_cell_issued_again_is_not_the_operators(api, actor):
    credentials.find_key(key_id := actor.caller.key_id).delete()
    credentials.add_key(accounts.find_user(api.tenant.name), key_id=key_id)
    with pytest.raises(AccessDenied):
        operators.require(Actor.of_caller(load_caller(key_id), {}))


def test_another_endpoint_needs_the_token_again(actor):
    write(actor, "notify_webhook:a endpoint=http://a.invalid auth_token=hidden")
    with pytest.raises(InvalidArgument, match="token again"):
        write(actor, "notify_webhook:a endpoint=http://b.invalid")
    write(actor, "notify_webhook:a endpoint=http://b.invalid auth_token=hidden")
    assert targets.find("a").address == "b.invalid"
