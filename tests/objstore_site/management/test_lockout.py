"""Guessing at the console's log-in ends soon, for names there are and names there are not."""

from __future__ import annotations

import subprocess
import sys
from datetime import timedelta

import pytest
from axes.models import AccessAttempt
from django.contrib.auth.models import User
from django.core.management import CommandError
from django.db.models import F
from django.http import HttpResponse
from django.test import Client
from pytest_django import Settings

from objstore_core.base.config import config
from objstore_core.tenants.models import Audit
from tests.support.commands import run, run_json
from tests.support.repository import REPOSITORY

PASSWORD = "correct horse"
LIMIT = config().console.login_failures


@pytest.fixture(autouse=True)
def quick_hashes(settings: Settings) -> None:
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]


@pytest.fixture
def ann(db: None) -> User:
    return User.objects.create_superuser("ann", password=PASSWORD)


def log_in(name: str, password: str, address: str = "192.0.2.1") -> HttpResponse:
    return Client(REMOTE_ADDR=address).post(
        "/admin/login/?next=/admin/", {"username": name, "password": password}
    )


def fail(name: str, times: int = LIMIT, address: str = "192.0.2.1") -> list[HttpResponse]:
    return [log_in(name, "wrong", address) for _ in range(times)]


def said(answer: HttpResponse, name: str) -> tuple[int, bytes]:
    """What somebody who gave this name can tell answers by; the form's token is always another."""
    token = str(answer.context["csrf_token"]) if answer.context else "-"
    text = answer.content.replace(token.encode(), b"")
    return answer.status_code, text.replace(name.encode(), b"")


def test_a_name_with_too_many_failures_is_locked_out_everywhere(ann: User) -> None:
    fail("ann")

    assert log_in("ann", PASSWORD, address="192.0.2.2").status_code == 429


def test_an_address_with_too_many_failures_is_locked_out_for_every_name(ann: User) -> None:
    for number in range(LIMIT):
        fail(f"guess-{number}", times=1)

    assert log_in("ann", PASSWORD).status_code == 429
    assert log_in("ann", PASSWORD, address="192.0.2.2").status_code == 302


def test_failures_count_whatever_else_the_form_holds(ann: User) -> None:
    """Half a surrogate pair is text to Python, and to no database."""
    fields = {"username": "ann", "password": "wrong", "more": "\\ud800"}
    form = "".join(
        f'--cut\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'
        for name, value in fields.items()
    )
    kind = "multipart/form-data; boundary=cut; charset=unicode_escape"
    for _ in range(LIMIT):
        Client(raise_request_exception=False).generic(
            "POST", "/admin/login/", f"{form}--cut--\r\n", content_type=kind
        )

    assert log_in("ann", PASSWORD).status_code == 429


def test_fewer_failures_harm_nobody(ann: User) -> None:
    fail("ann", times=LIMIT - 1)

    assert log_in("ann", PASSWORD).status_code == 302


def test_answers_do_not_tell_whether_a_name_is_known(ann: User) -> None:
    known = fail("ann", times=LIMIT + 2, address="192.0.2.1")
    unknown = fail("bob", times=LIMIT + 2, address="192.0.2.2")

    assert [said(answer, "ann") for answer in known] == [said(answer, "bob") for answer in unknown]
    assert [answer.status_code for answer in known] == [200] * (LIMIT - 1) + [429] * 3


def test_a_lockout_ends_by_itself_whatever_is_tried_meanwhile(ann: User) -> None:
    fail("ann")
    begun = list(AccessAttempt.objects.values())
    fail("ann", times=3, address="192.0.2.2")

    assert list(AccessAttempt.objects.values()) == begun
    _pass(config().console.lockout_s)
    assert log_in("ann", PASSWORD).status_code == 302


def test_old_failures_are_removed_by_the_next_one(ann: User) -> None:
    for number in range(LIMIT):
        fail(f"guess-{number}", times=1)
    _pass(config().console.lockout_s)

    fail("ann", times=1)

    assert [row.username for row in AccessAttempt.objects.all()] == ["ann"]


def test_another_process_knows_who_is_locked_out(
    database: str, process_environment: dict[str, str]
) -> None:
    fail("ann")

    other = subprocess.run(
        [sys.executable, "manage.py", "lockout", "list"],
        cwd=REPOSITORY,
        env=process_environment,
        capture_output=True,
        text=True,
        check=True,
    )

    assert [line.split()[:2] for line in other.stdout.splitlines()[1:]] == [
        ["ann", str(LIMIT)],
        ["192.0.2.1", str(LIMIT)],
    ]


def test_an_operator_lifts_a_lockout(ann: User) -> None:
    fail("ann")

    run("lockout", "lift", "ann")

    assert log_in("ann", PASSWORD).status_code == 302
    assert run_json("lockout", "list") == []
    assert Audit.objects.get(action="lockout.lift").subject == "ann"


def test_who_is_not_locked_out_is_named(ann: User) -> None:
    fail("ann", times=1)

    with pytest.raises(CommandError, match="ann is not locked out"):
        run("lockout", "lift", "ann")


def test_a_lockout_is_logged_without_the_name(ann: User, caplog: pytest.LogCaptureFixture) -> None:
    fail("ann")

    (line,) = [each for each in caplog.messages if "Locking out" in each]
    assert "192.0.2.1" in line
    assert "ann" not in line


def test_logging_in_begins_a_new_session(ann: User) -> None:
    client = Client()
    planted = client.session.session_key

    client.post("/admin/login/", {"username": "ann", "password": PASSWORD})

    assert client.session["_auth_user_id"] == str(ann.pk)
    assert client.session.session_key != planted


def _pass(seconds: float) -> None:
    """As if all failures were that much longer ago."""
    AccessAttempt.objects.update(attempt_time=F("attempt_time") - timedelta(seconds=seconds))
