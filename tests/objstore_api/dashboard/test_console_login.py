"""Passwords and second factors, through each way of logging in."""

from base64 import b32decode

import pytest
from axes.models import AccessAttempt
from django.contrib.auth.models import User
from django.core.management import call_command
from django.test import Client
from django_otp.oath import totp

from objstore_core.base.config import override
from objstore_core.base.names import random_hex
from objstore_core.jobs.models import Change

PASSWORD = "a long passphrase"
SETUP = "/ui/account/two-factor/"
LOGINS = ["/ui/login/", "/admin/login/", "/api/v1/session"]


class Person:
    def __init__(self, **flags):
        self.user = User.objects.create_user(
            random_hex(8), password=PASSWORD, is_staff=True, **flags
        )
        self.client = self.log_in()

    def log_in(self, url=LOGINS[0], **given):
        client = Client()
        options = {"content_type": "application/json"} if "api" in url else {}
        self.response = client.post(
            url, {"username": str(self.user), "password": PASSWORD, **given}, **options
        )
        return client

    def change(self, action, code, password=PASSWORD):
        return self.client.post(SETUP, {"do": action, "code": code, "password": password}).context

    def enrol(self):
        self.key = self.client.get(SETUP).context["key"]
        return self.change("enable", self.code())["codes"]

    def code(self, drift=0):
        return f"{totp(b32decode(self.key), drift=drift):06}"


def is_in(client):
    return client.get("/admin/jsi18n/").status_code == 200


@pytest.fixture
def person(site, settings):
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    AccessAttempt.objects.all().delete()
    return Person(is_superuser=True)


@pytest.mark.parametrize("url", LOGINS)
def test_logging_in_takes_a_code_that_works_once(person, url):
    recovery = person.enrol()[0]
    assert not is_in(person.log_in(url))
    assert "authenticator app" in person.response.text
    current = person.code(drift=1)
    for code in (f"{current[:3]} {current[3:]}", recovery.upper()):
        assert not is_in(person.log_in(url, code=code, password="wrong"))
        assert is_in(person.log_in(url, code=code))
        assert not is_in(person.log_in(url, code=code))


@pytest.mark.parametrize("url", LOGINS)
def test_wrong_codes_lead_to_a_lockout(person, url, settings):
    settings.AXES_FAILURE_LIMIT = 2
    codes = person.enrol()
    for code in ("²²²²²²", "wrong", codes[0]):
        assert not is_in(person.log_in(url, code=code))
    assert person.response.status_code == 429


@pytest.mark.parametrize("url", ["/ui/account/", "/admin/", "/api/v1/tenants"])
def test_enrolling_ends_other_sessions(person, url):
    earlier = person.log_in()
    person.enrol()
    assert earlier.get(url).status_code in (302, 401)
    assert person.client.get(url).status_code == 200


def test_changing_the_second_factor_takes_both_factors(person):
    old = person.enrol()
    assert person.change("disable", "wrong")["form"].errors
    assert person.change("disable", old[0], password="wrong")["form"].errors
    new = person.change("renew", old[0])["codes"]
    assert not is_in(person.log_in(code=old[1]))
    person.change("disable", new[0])
    assert is_in(person.log_in())


def test_staff_without_a_role_can_enrol_and_be_reset(person):
    staff = Person()
    staff.enrol()
    assert not is_in(staff.log_in())
    call_command("totp", "reset", str(staff.user))
    assert is_in(staff.log_in())


def test_the_journal_gets_no_secret_in_clear(person):
    code = person.enrol()[0]
    journaled = str(Change.objects.filter(body__table="second_factor").first().body)
    for secret in (person.key, b32decode(person.key).hex(), code, code.replace("-", "")):
        assert secret not in journaled


def test_a_new_password_ends_other_sessions(person):
    earlier, new = person.log_in(), {"new": "another passphrase", "again": "another passphrase"}
    assert "is wrong" in person.client.post("/ui/account/", {"password": "x", **new}).text
    person.client.post("/ui/account/", {"password": PASSWORD, **new})
    assert is_in(person.client)
    assert not is_in(earlier)
    assert is_in(person.log_in(password=new["new"]))


@pytest.fixture
def required():
    with override(console={"require_second_factor": True}):
        yield


@pytest.mark.parametrize("url", LOGINS)
def test_an_operator_without_a_required_second_factor_can_only_enrol(person, required, url):
    person.client = client = person.log_in(url)
    for page in ("/ui/", "/ui/account/", "/admin/", "/admin/auth/user/", "/api/v1/docs/"):
        assert client.get(page)["Location"] == SETUP
    assert client.get("/ui/jobs/", headers={"HX-Request": "true"})["HX-Redirect"] == SETUP
    for refused in (client.post("/api/v1/tokens"), client.get("/buckets/any/objects")):
        assert (refused.status_code, refused.json()["code"]) == (403, "SecondFactorRequired")

    person.enrol()

    assert is_in(client)
    assert client.get("/api/v1/tenants").status_code == 200


def test_a_required_second_factor_that_is_removed_must_be_set_up_again(person, required):
    person.change("disable", person.enrol()[0])
    assert not is_in(person.client)
    person.enrol()
    call_command("totp", "reset", str(person.user))
    assert not is_in(person.client)
    person.enrol()
    assert is_in(person.client)


@pytest.mark.parametrize(
    ("role", "is_staff", "status"),
    [("operator", False, 403), ("tenant_admin", True, 403), ("tenant_admin", False, 200)],
)
def test_the_requirement_covers_operators_and_staff_but_no_tokens(
    person, operator, required, role, is_staff, status
):
    account = {"username": random_hex(8), "password": PASSWORD, "user": "root", "role": role}
    operator.post("console-accounts", account, expect=201)
    User.objects.filter(username=account["username"]).update(is_staff=is_staff)

    client = person.log_in(username=account["username"])

    assert client.get("/api/v1/me").status_code == status


@pytest.mark.parametrize("url", ["/ui/login/", "/admin/login/", "/api/v1/docs/", "/missing"])
def test_every_page_has_a_content_security_policy(site, url):
    assert "script-src 'self';" in Client().get(url)["Content-Security-Policy"]
