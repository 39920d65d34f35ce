"""Log-ins and synchronization against slapd."""

import logging
import shlex
import signal
from datetime import timedelta

import paramiko
import pytest
from django.contrib.auth.models import User
from django.core.management.base import CommandError
from django.test import Client

from objstore_core.base.config import config, override
from objstore_core.base.errors import AccessDenied, ValidationError
from objstore_core.base.names import random_hex
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.external import ExternalAccount
from objstore_core.tenants.minio import users
from objstore_core.tenants.minio.translation import translate
from objstore_core.tenants.models import AccessKey, Audit, ConsoleAccount
from objstore_features.identity import directory, minio, sources
from objstore_features.importing import iam_export, identity_sources
from objstore_features.replication.models import Import, Remote
from objstore_site.preparation import minio_identity
from tests.manual.examples import ends_with, examples
from tests.support import ssh_keys
from tests.support.commands import run, run_json
from tests.support.iam_exports import EMPTY, archive, policy
from tests.support.in_process.aws import Aws, allow, document, error_of, trust
from tests.support.in_process.company_logins import (
    exchange,
    new_key,
    remove_sources,
    role_of,
    writable,
)
from tests.support.in_process.sftp import running_sftp
from tests.support.local_store import wait_for
from tests.support.sftp_clients import connected
from tests.support.slapd import (
    BASE,
    GROUPS,
    PASSWORD,
    PEOPLE,
    SERVICE_PASSWORD,
    running_slapd,
)

SOURCE, WRONG = "identity-sources/corp", "WrongDirectoryPassword"


@pytest.fixture(autouse=True)
def no_sources(site):
    remove_sources()


@pytest.fixture
def slapd(tmp_path):
    with running_slapd(tmp_path) as running:
        yield running


class Company:
    """A source whose group `data` is mapped to `readwrite`."""

    def __init__(self, operator, api, slapd):
        self.operator, self.api = operator, api
        settings = slapd.settings | {"name": "corp", "tenant": api.tenant.name}
        operator.post("identity-sources", settings, expect=201)
        self.mapping = self.map(slapd.data.upper().replace(",", ", "), "readwrite")

    def map(self, subject, *policies, **more):
        body = {"source": "corp", "subject": subject, "policies": policies, **more}
        made = self.operator.post("identity-mappings", body, expect=201).json()
        return f"identity-mappings/{made['id']}"

    def set(self, **settings):
        self.operator.patch(SOURCE, settings, expect=200)

    def sync(self, expect=200, **body):
        return self.operator.post(f"{SOURCE}/sync", body, expect=expect).json()

    def log_in(self, name="analyst", password=PASSWORD, **more):
        action = "AssumeRoleWithLDAPIdentity"
        return exchange(
            self.api.site, Action=action, LDAPUsername=name, LDAPPassword=password, **more
        )

    def key(self):
        self.log_in()
        return new_key(self.api, "analyst")

    def deny_listing(self, group):
        denial = document(allow("s3:ListBucket") | {"Effect": "Deny"})
        Aws.of(self.api).iam.create_policy(PolicyName="no-lists", PolicyDocument=denial)
        self.map(group, "no-lists")


@pytest.fixture
def corp(operator, api, slapd):
    return Company(operator, api, slapd)


def browser_of(name="analyst", password=PASSWORD):
    browser = Client()
    browser.page = browser.post("/ui/login/", {"username": name, "password": password}).text
    return browser


def test_only_a_mapped_person_with_the_right_password_gets_in(corp, bucket, caplog):
    caplog.set_level(logging.DEBUG, "objstore_features")
    assert corp.log_in(" Analyst ").listing(bucket) == "OK"
    assert (
        corp.log_in(Policy=document(allow("s3:GetObject", "arn:aws:s3:::*"))).listing(bucket)
        == "AccessDenied"
    )
    assert role_of(browser_of()) == "tenant_user"

    assert [corp.log_in(password=one) for one in ("", " ", PASSWORD + "x")] == [WRONG] * 3
    assert {corp.log_in(one) for one in ("an*", "*)(uid=analyst", r"\61nalyst", "")} == {WRONG}
    assert corp.log_in("guest") == "AccessDenied"
    assert "mapped to a tenant" in browser_of("guest").page
    assert [one.name for one in ExternalAccount.objects.all()] == ["analyst"]
    written = f"{caplog.text} {list(Audit.objects.values())} {corp.operator.get(SOURCE).json()}"
    assert "of-a-person" not in written
    assert SERVICE_PASSWORD not in written


def test_failures_count_for_all_spellings_and_apis_but_not_for_other_people(corp, slapd, bucket):
    slapd.set(slapd.analyst, mail=["a@example.org"])
    slapd.set_members(slapd.data, slapd.analyst, slapd.guest)
    corp.set(user_filter="|(uid=%s)(mail=%s)")
    for number in range(config().console.login_failures):
        assert corp.log_in(("ANALYST", "a@example.org")[number % 2], "wrong") == WRONG

    assert corp.log_in() == "TooManyLoginFailures"
    assert role_of(browser_of()) is None
    assert corp.log_in("guest").listing(bucket) == "OK"


def test_nested_and_circular_groups_count(corp, slapd, bucket):
    person = slapd.person("büro", rdn=r"cn=Office\, EU (2)")
    inner = slapd.group("inner", person, slapd.data)
    slapd.set_members(slapd.data, slapd.group("middle", inner))
    session = corp.log_in("Büro")
    corp.sync()
    assert session.listing(bucket) == "OK"

    corp.set(nested_groups=False)
    assert corp.log_in("büro") == "AccessDenied"


def test_a_denial_names_the_group_and_no_spelling_avoids_it(corp, api, slapd, bucket):
    group = f"cn=temps,{GROUPS}"
    slapd.admin.add(group, "posixGroup", {"gidNumber": 1, "memberUid": "analyst"})
    corp.set(group_filter="(|(member=%d)(memberUid=%s))")
    corp.deny_listing(group)

    assert corp.log_in("ANALYST").listing(bucket) == "AccessDenied"
    asked = {"user": "analyst", "action": "s3:ListBucket", "bucket": bucket}
    assert f"no-lists of group corp:{group}" in api.post("explain", asked).json()["reason"]


@pytest.mark.parametrize("start_tls", [False, True])
def test_certificates_and_host_names_are_verified(corp, slapd, bucket, start_tls):
    url = f"ldap://localhost:{slapd.port}" if start_tls else f"ldaps://localhost:{slapd.tls_port}"
    by_address = url.replace("localhost", "127.0.0.1")
    for server, trusted in ((url, ""), (by_address, slapd.certificate)):
        corp.set(servers=[server], start_tls=start_tls, ca_certificates=trusted)
        assert corp.log_in() == "IDPCommunicationError"
        assert "certificate" in corp.operator.post(f"{SOURCE}/test", {}).json()["detail"]

    corp.set(servers=[by_address, url])
    assert corp.log_in().listing(bucket) == "OK"


def test_a_referral_is_not_followed(corp, slapd):
    base = f"ou=elsewhere,{BASE}"
    slapd.admin.add(base, ["referral", "extensibleObject"], {"ref": f"{slapd.url}/{PEOPLE}"})
    corp.set(user_bases=[base])

    assert corp.log_in() == "IDPCommunicationError"


def test_a_local_user_of_the_same_name_stays_apart(corp, api, slapd, bucket):
    name, password = f"n{random_hex(8)}", "the-local-password"
    slapd.set_members(slapd.data, slapd.person(name), slapd.analyst)
    local = Aws.of(api).new_user(name)
    account = {"username": name, "user": name, "password": password, "role": "tenant_admin"}
    api.post("console-accounts", account, expect=201)

    assert corp.log_in(name).sts.get_caller_identity()["Arn"].endswith(f"user/{name}@corp")
    assert local.listing(bucket) == "AccessDenied"
    browsers = [browser_of(name), browser_of(name, password)]
    assert list(map(role_of, browsers)) == ["tenant_user", "tenant_admin"]
    change = {"password": PASSWORD, "new": "a-newer-password", "again": "a-newer-password"}
    for browser, refusal in zip(browsers, ("manages your password", "is wrong"), strict=True):
        assert refusal in browser.post("/ui/account/", change).text
    assert not User.objects.get(username=f"corp:{name}").has_usable_password()

    corp.log_in()
    api.post("console-accounts", account | {"username": "back", "user": "analyst"}, expect=400)
    with pytest.raises(ValidationError, match="identity source"):
        users.put(Actor(api.tenant, "test"), "analyst", password)
    group = {"GroupName": f"corp:{slapd.data}", "UserName": "analyst"}
    assert error_of(Aws.of(api).iam.remove_user_from_group, **group) == "ValidationError"


def test_leaving_a_group_takes_its_rights_from_every_credential(corp, api, slapd, bucket):
    corp.map(slapd.group("everyone", slapd.analyst), "writeonly")
    wide = {"policies": ["AdministratorAccess"], "role": "tenant_admin"}
    corp.operator.patch(corp.mapping, wide, expect=200)
    role = Aws.of(api).new_role("lists", trust(api.tenant.account_id), allow("s3:ListBucket"))
    key, session, browser = corp.key(), corp.log_in(), browser_of()
    clients = [key, session, key.assume(role), session.assume(role)]
    wanted = {"name": "t", "user": "analyst", "role": "tenant_admin", "scopes": ["admin"]}
    token = api.post("tokens", wanted, expect=201)
    script = Client(headers={"Authorization": f"Bearer {token.json()['token']}"})
    corp.sync()
    assert [one.listing(bucket) for one in clients] == ["OK"] * 4
    assert role_of(browser) == role_of(script) == "tenant_admin"

    slapd.set_members(slapd.data)
    corp.sync()

    assert [one.listing(bucket) for one in clients] == ["AccessDenied"] * 2 + ["InvalidToken"] * 2
    assert (role_of(browser), role_of(script)) == ("tenant_user", None)
    key.s3.put_object(Bucket=bucket, Key="still-allowed")


def test_keys_return_with_a_mapping_but_sessions_do_not(corp, slapd, bucket):
    key, session, browser = corp.key(), corp.log_in(), browser_of()
    corp.operator.delete(corp.mapping, expect=204)
    assert key.listing(bucket) == "AccountProblem"
    corp.map(slapd.data, "readwrite")

    assert (key.listing(bucket), session.listing(bucket)) == ("OK", "InvalidToken")
    assert role_of(browser) is None


@pytest.mark.parametrize("how", ["deleted", "replaced", "disabled"])
def test_a_departure_revokes_everything_for_good(corp, api, slapd, bucket, how):
    key, session, browser = corp.key(), corp.log_in(), browser_of()
    user_id = ExternalAccount.objects.get().user_id
    if how == "disabled":
        slapd.set(slapd.analyst, userAccountControl=[514])
    else:
        slapd.admin.delete(slapd.analyst)
    if how == "replaced":
        slapd.person("analyst")

    assert corp.sync()["departed"] == 1
    api.patch(f"users/{user_id}", {"suspended": False}, expect=400)
    if how == "disabled":
        assert corp.log_in() == "AccessDenied"
        slapd.set(slapd.analyst, userAccountControl=[512])
    if how != "deleted":
        is_same = corp.log_in().sts.get_caller_identity()["UserId"] == str(user_id)
        assert is_same == (how == "disabled")
    assert key.listing(bucket) == ("InvalidAccessKeyId" if how == "disabled" else "AccountProblem")
    assert session.listing(bucket) == "InvalidToken"
    assert role_of(browser) is None


def test_an_operators_credentials_are_their_own_and_end_with_them(corp, slapd):
    corp.operator.patch(corp.mapping, {"role": "operator"}, expect=200)
    browser, wanted = browser_of(), {"name": "t", "role": "operator", "scopes": ["admin"]}
    token = browser.post("/api/v1/tokens", wanted, "application/json").json()
    key = browser.post("/api/v1/access-keys", {}, "application/json").json()
    script = Client(headers={"Authorization": f"Bearer {token['token']}"})
    assert role_of(script) == "operator"

    slapd.admin.delete(slapd.analyst)
    corp.sync()

    assert role_of(script) is None
    assert not AccessKey.objects.get(pk=key["access_key"]).enabled


def test_a_tenants_admin_cannot_take_a_person_who_is_mapped_elsewhere(corp, api, other, slapd):
    corp.map(slapd.group("others", slapd.guest), "readwrite", tenant=other.tenant.name)
    source, admin = sources.find("corp"), Actor(api.tenant, "test")
    ours, theirs = directory.ask(source, lambda one: (one.by_name("analyst"), one.by_name("guest")))

    minio.require_mappable(admin, source, ours)
    with pytest.raises(AccessDenied, match="another tenant"):
        minio.require_mappable(admin, source, theirs)


def test_a_renamed_person_keeps_their_keys(corp, slapd, bucket):
    key = corp.key()
    slapd.admin.modify_dn(slapd.analyst, "uid=lead")
    slapd.set_members(slapd.data, f"uid=lead,{PEOPLE}")

    assert corp.sync() == {"checked": 1, "departed": 0}
    assert key.listing(bucket) == "OK"


@pytest.mark.parametrize("has_logged_in", [True, False])
def test_a_renamed_group_keeps_its_denial(corp, slapd, bucket, has_logged_in):
    group = slapd.group("blocked", slapd.analyst)
    corp.deny_listing(group)
    corp.log_in() if has_logged_in else corp.sync()

    slapd.admin.modify_dn(group, "cn=restricted")
    slapd.group("blocked", slapd.guest)
    corp.log_in("guest")
    key = corp.key()

    assert key.listing(bucket) == "AccessDenied"
    mapping = corp.operator.get("identity-mappings").json()["results"][-1]
    assert (mapping["subject"], mapping["renamed_to"]) == (group, [f"cn=restricted,{GROUPS}"])
    corp.operator.delete(f"identity-mappings/{mapping['id']}", expect=204)
    assert key.listing(bucket) == "OK"


def test_a_user_mapping_of_a_groups_dn_gives_its_members_nothing(corp, slapd):
    corp.set(user_bases=[GROUPS.partition(",")[2]])
    corp.map(slapd.group("staff", slapd.analyst), kind="user", role="tenant_admin")
    corp.sync()

    assert role_of(browser_of("analyst")) == "tenant_user"


def test_a_renamed_person_keeps_their_own_mapping(corp, slapd):
    mapping = corp.map(slapd.guest, kind="user", role="tenant_admin")
    corp.sync()
    slapd.admin.modify_dn(slapd.guest, "uid=visitor")

    browser = browser_of("visitor")

    assert role_of(browser) == "tenant_admin"
    corp.operator.delete(mapping, expect=204)
    assert role_of(browser) is None


@pytest.mark.parametrize("fault", ["down", "silent", "password", "base", "people", "groups"])
def test_a_failed_or_empty_answer_is_no_departure(corp, slapd, bucket, monkeypatch, fault):
    key, session = corp.key(), corp.log_in()
    people = [slapd.analyst, slapd.guest]
    hidden = {"base": [PEOPLE, *people], "people": people, "groups": [slapd.data]}
    for entry in hidden.get(fault, ()):
        slapd.set(entry, description=["hidden"])
    if fault == "down":
        slapd.stop()
    elif fault == "silent":
        slapd.process.send_signal(signal.SIGSTOP)
        monkeypatch.setattr(directory, "DEADLINE_S", 0.2)
    elif fault == "password":
        corp.set(secret="another")

    assert corp.sync(400)["detail"] == corp.operator.get(SOURCE).json()["problem"]
    assert corp.log_in() in ("IDPCommunicationError", WRONG)
    assert key.listing(bucket) == session.listing(bucket) == "OK"

    is_empty = fault in ("people", "groups")
    corp.sync(200 if is_empty else 400, force=True)
    assert (key.listing(bucket) != "OK") == is_empty


def test_the_absence_of_most_people_needs_a_confirmation(corp, slapd, bucket):
    entries = [slapd.person(f"p{number}") for number in range(5)]
    slapd.set_members(slapd.data, *entries)
    sessions = [corp.log_in(f"p{number}") for number in range(5)]
    for entry in entries:
        slapd.admin.delete(entry)

    assert "5 of 5" in corp.sync(400)["detail"]
    assert sessions[0].listing(bucket) == "OK"
    assert run_json("identity", "sync", "corp", "--force")["departed"] == 5


def test_an_administrators_suspension_outlasts_log_ins_and_moves(corp, api, other, slapd):
    corp.log_in()
    corp.set(enabled=False)
    api.patch(f"users/{ExternalAccount.objects.get().user_id}", {"suspended": True}, expect=200)
    corp.set(enabled=True)
    assert corp.log_in() == "AccessDenied"
    corp.map(slapd.analyst, "readwrite", kind="user", tenant=other.tenant.name)

    assert corp.log_in() == "AccessDenied"


def test_a_person_is_in_one_tenant_at_a_time(corp, other, slapd, bucket):
    key = corp.key()
    own = corp.map(slapd.analyst, "readwrite", kind="user", tenant=other.tenant.name, role="none")

    assert corp.log_in().sts.get_caller_identity()["Account"] == other.tenant.account_id
    assert key.listing(bucket) == "AccountProblem"
    assert "no console role" in browser_of().page
    corp.operator.delete(own, expect=204)
    assert corp.log_in().listing(bucket) == "OK"


def test_the_dashboard_adds_maps_and_tests_a_directory(api, slapd):
    admin = Client()
    login = User.objects.create_user(random_hex(8))
    ConsoleAccount.objects.create(login=login, user=api.tenant.users.get(), role="operator")
    admin.force_login(login)
    source = slapd.settings | {"name": "corp", "user_filter": "(uid=%s)", "tenant": api.tenant.name}
    assert admin.post("/ui/access/sources/new/", source).status_code == 302
    assert admin.post("/ui/access/sources/corp/edit/", source | {"secret": ""}).status_code == 302
    [(source_id, _)] = admin.get("/ui/access/mappings/new/").context["form"]["source"].field.choices
    mapping = {"kind": "group", "subject": slapd.data, "policies": "readonly\r\n", "role": "none"}
    admin.post("/ui/access/mappings/new/", mapping | {"source": source_id, "tenant": api.tenant.pk})

    assert "readonly" in admin.post("/ui/access/sources/corp/test/", {"username": "analyst"}).text
    browser_of()
    for page, text in (("sources", slapd.url), ("mappings", slapd.data), ("people", slapd.analyst)):
        assert text in admin.get(f"/ui/access/{page}/").text


def test_a_file_with_an_unquoted_dn_in_a_list_is_refused(corp, tmp_path):
    file = tmp_path / "store.yaml"
    file.write_text(f"identity_sources:\n  corp: {{kind: ldap, user_bases: [{PEOPLE}]}}")
    with pytest.raises(CommandError, match="in quotes"):
        run("apply", str(file))


def test_a_source_follows_minios_variables(api, slapd, tmp_path, monkeypatch):
    def is_enabled_after_start(variables):
        monkeypatch.setattr(minio_identity, "environment", lambda: variables)
        minio_identity.register(tmp_path / "record", api.tenant.name, "test")
        return run_json("identity", "show", "ldap")["enabled"]

    given = slapd.minio_variables
    assert list(map(is_enabled_after_start, (given, {}, {}, given))) == [True, False, False, True]
    run_json("identity", "set", "ldap", "--no-enabled")
    assert not is_enabled_after_start(given)


def test_an_import_brings_mappings_and_keys_but_never_without_a_deny(corp, api, slapd, bucket):
    kept, gone, secret = random_hex(12), random_hex(12), "a-secret-of-minio"
    remote = Remote.objects.create(name=kept, access_key="root", secret=b"", is_objstore=False)
    files = EMPTY | {
        "policies": {"all": policy(), "keep": policy("Deny", "s3:DeleteObject")},
        "stsuser_mappings": {slapd.guest: {"policy": "all"}},
        "group_mappings": {slapd.group("temps", slapd.guest): {"policy": "keep"}},
        "svcaccts": {
            key: {"parent": dn, "claims": {"ldapUser": dn}, "secretKey": secret, "status": "on"}
            for key, dn in ((kept, slapd.guest), (gone, f"uid=former,{PEOPLE}"))
        },
    }
    app = Aws(api.site, {"AccessKeyId": kept, "SecretAccessKey": secret})

    def bring(mode="copy"):
        run = Import.objects.create(remote=remote, tenant=api.tenant, buckets=[], mode=mode)
        identity_sources.choose(run, iam_export.parse(archive(files)))
        counts = run.identities["counts"]
        return counts["ldap_mappings"], counts["service_accounts"], app.listing(bucket)

    assert bring("dry_run") == (2, 1, "InvalidAccessKeyId")
    assert bring() == (2, 1, "OK")
    assert error_of(app.s3.delete_object, Bucket=bucket, Key="k") == "AccessDenied"
    files["group_mappings"][slapd.data] = {"policy": "keep"}
    assert bring() == (0, 1, "AccessDenied")
    files["group_mappings"].clear()
    assert bring() == (1, 1, "OK")
    app.s3.delete_object(Bucket=bucket, Key="k")


def test_the_manuals_example(api, slapd, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "ldap-password.txt").write_text(f"{SERVICE_PASSWORD}\r\n", "utf-8-sig")
    [example] = examples("company-logins.md")
    lines = example.code.replace("\\\n", "").replace("$LDAP_URL", slapd.url).splitlines()
    with override(cluster={"tenant": api.tenant.name}):
        printed = [run(*shlex.split(line)[1:]) for line in lines]

    assert ends_with(printed[-1], example.output)


def test_an_import_takes_nobody_from_another_tenant(corp, api, other, slapd):
    corp.map(slapd.group("theirs", slapd.guest), "readonly", tenant=other.tenant.name)
    remote = Remote.objects.create(name=random_hex(12), secret=b"", is_objstore=False)
    run = Import.objects.create(remote=remote, tenant=api.tenant, buckets=[], mode="copy")
    held = {person: {"policy": "all"} for person in (slapd.guest, slapd.analyst)}
    files = EMPTY | {"policies": {"all": policy()}, "stsuser_mappings": held}

    identity_sources.choose(run, iam_export.parse(archive(files)))

    assert run.identities["counts"]["ldap_mappings"] == 1
    assert corp.log_in("guest").sts.get_caller_identity()["Account"] == other.tenant.account_id


def test_sftp_takes_the_password_until_the_person_leaves(corp, api, slapd, bucket):
    with (
        running_sftp(api.site.store) as server,
        connected(server.port, "analyst", PASSWORD) as sftp,
    ):
        sftp.mkdir(f"{bucket}/folder")
        with (
            pytest.raises(paramiko.AuthenticationException),
            connected(server.port, "analyst", "x"),
        ):
            pass
        wanted = {"user": "analyst", "public_key": ssh_keys.new_key().public}
        key = api.post("ssh-keys", wanted, expect=201).json()
        slapd.admin.delete(slapd.analyst)
        corp.sync()
        wait_for(lambda: sftp.get_channel().closed, "the end of the connection")
    assert api.get(f"ssh-keys/{key['id']}").json()["revoked"]


@pytest.mark.parametrize("fault", ["address", "no address", "group base", "user base"])
def test_a_disabled_person_departs_whatever_else_fails(corp, slapd, bucket, fault):
    slapd.set(slapd.analyst, mail=["analyst@example.org"])
    corp.set(user_filter="(mail=%s@example.org)")
    key, absent = corp.key(), f"ou=absent,{BASE}"
    slapd.set(slapd.analyst, userAccountControl=[514])
    if fault == "group base":
        corp.set(group_bases=[absent, GROUPS])
    elif fault == "user base":
        corp.set(user_bases=[absent, PEOPLE])
        slapd.admin.modify_dn(slapd.analyst, "uid=former")
    else:
        slapd.set(slapd.analyst, mail=["analyst@former.example.org"] if fault == "address" else [])

    corp.sync(400 if fault == "user base" else 200)

    assert key.listing(bucket) == "AccountProblem"


def test_an_address_that_no_longer_fits_the_filter_is_a_departure(corp, slapd):
    slapd.set(slapd.analyst, mail=["analyst@example.org"])
    corp.set(user_filter="(mail=%s@example.org)")
    corp.log_in()
    slapd.set(slapd.analyst, mail=["analyst@former.example.org"])
    assert corp.sync()["departed"] == 1


def test_a_failing_user_base_holds_up_nobody_in_another(corp, slapd, bucket):
    corp.set(user_bases=[f"ou=absent,{BASE}", PEOPLE])
    key = corp.key()
    slapd.admin.delete(slapd.analyst)

    assert "ou=absent" in corp.sync(400)["detail"]
    assert key.listing(bucket) == "AccountProblem"


@pytest.mark.parametrize("hidden", ["base", "group"])
def test_a_failing_group_base_keeps_its_groups_while_others_change(corp, slapd, bucket, hidden):
    slapd.admin.add(base := f"ou=more,{BASE}", "organizationalUnit")
    slapd.admin.add(
        group := f"cn=temps,{base}", "groupOfNames", {"member": [slapd.analyst, slapd.guest]}
    )
    corp.set(group_bases=[base, GROUPS])
    corp.map(group, "diagnostics")
    corp.deny_listing(slapd.group("outer", group))
    key = corp.key()
    slapd.set(base if hidden == "base" else group, description=["hidden"])
    slapd.set_members(slapd.data, slapd.analyst, slapd.guest)

    assert base in corp.sync(400)["detail"]
    assert corp.log_in() == corp.log_in("guest") == "IDPCommunicationError"
    assert (key.listing(bucket), writable(key, bucket, "a")) == ("AccessDenied", ["a"])
    slapd.set_members(slapd.data)
    corp.sync(400)
    assert writable(key, bucket, "a") == []


def test_groups_beyond_the_size_limit_are_paged_or_refused(corp, slapd, bucket):
    groups = [slapd.group(f"g{number}", slapd.analyst) for number in range(7)]
    corp.deny_listing(groups[-1])
    slapd.limit_searches("3")
    assert corp.log_in() == "IDPCommunicationError"

    slapd.limit_searches("size=3 size.pr=3 size.prtotal=unlimited")  # like Active Directory
    assert corp.log_in().listing(bucket) == "AccessDenied"
    assert len(ExternalAccount.objects.get().groups) == 8


@pytest.mark.parametrize("by_dn", [False, True])
def test_a_failed_search_tries_the_next_server(corp, slapd, bucket, tmp_path_factory, by_dn):
    with running_slapd(tmp_path_factory.mktemp("replica")) as replica:
        for entry in (replica.analyst, replica.guest, PEOPLE):
            replica.admin.delete(entry)
        corp.set(servers=[replica.url, slapd.url], identify_by_dn=by_dn)
        key = corp.key()
        assert corp.sync() == {"checked": 1, "departed": 0}
    assert key.listing(bucket) == "OK"


@pytest.mark.parametrize("is_minios", [False, True])
def test_policies_see_the_directorys_name_and_groups(corp, api, slapd, bucket, is_minios):
    person, temps = slapd.person("ann lee"), slapd.group("temps")
    home = allow("s3:PutObject", f"arn:aws:s3:::{bucket}/${{ldap:username}}/*")
    both = {"ForAnyValue:StringEquals": {"ldap:groups": temps.upper(), "ldap:user": person.upper()}}
    text = document(home, home | {"Effect": "Deny", "Condition": both})
    text = translate(text).document if is_minios else text
    Aws.of(api).iam.create_policy(PolicyName="home", PolicyDocument=text)
    corp.map(person, "home", kind="user")
    session = corp.log_in("Ann Lee")
    assert writable(session, bucket, "ann lee", "other") == ["ann lee"]

    slapd.set_members(temps, person)
    corp.sync()
    assert writable(session, bucket, "ann lee") == []


def test_groups_that_stay_unreadable_suspend_only_their_person(corp, slapd, bucket, monkeypatch):
    corp.map(slapd.guest, "readwrite", kind="user")
    key, guest = corp.key(), corp.log_in("guest")
    for number in range(4):
        slapd.group(f"g{number}", slapd.analyst)
    slapd.limit_searches("3")
    for _ in range(2):
        corp.sync(400)
    assert key.listing(bucket) == "OK"

    monkeypatch.setattr("objstore_features.identity.sync.GROUPS_GRACE", timedelta(0))
    for _ in range(2):
        corp.sync(400)
        assert (key.listing(bucket), guest.listing(bucket)) == ("AccountProblem", "OK")
    slapd.limit_searches("500")
    corp.sync()
    assert key.listing(bucket) == "OK"


def test_a_person_does_not_get_the_folder_of_a_local_user_of_that_name(corp, api, slapd, bucket):
    iam = Aws.of(api).iam
    iam.create_user(UserName="guest")
    home = allow("s3:PutObject", f"arn:aws:s3:::{bucket}/${{ldap:username}}/*")
    iam.create_policy(PolicyName="home", PolicyDocument=translate(document(home)).document)
    corp.map(slapd.guest, "home", kind="user")
    assert writable(corp.log_in("guest"), bucket, "guest", "guest@corp") == ["guest@corp"]
