"""A hold keeps files in place, ends by itself, and tells its holder whether it lasted."""

import json
import os
from dataclasses import replace
from datetime import timedelta

import psycopg
import pytest
from django.core.management.base import CommandError
from django.db import OperationalError, connection

from objstore_core.base import clock
from objstore_core.base import config as configuration
from objstore_core.base.errors import OperationAborted
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import ENCODE, RECLAIM, REPAIR
from objstore_core.jobs.lease import Lease
from objstore_core.jobs.models import CopyHold
from objstore_site.recovery import file_copy
from storage_nodes.cluster import copy_holds, holds
from storage_nodes.models import DatabaseHistory, Drive
from tests.support.commands import run, run_on_terminal
from tests.support.holds import held
from tests.support.work import owe


@pytest.fixture(autouse=True)
def store(database, monkeypatch, tmp_path):
    monkeypatch.setattr(file_copy, "_POLL_S", 0)
    monkeypatch.setattr(file_copy, "_is_journaled", lambda _: True)
    with configuration.override(replace(configuration.config(), home=tmp_path)):
        yield


def drives_may_remove():
    """One round of the health loop."""
    return json.loads(statements.one("SELECT history_compare('[]')"))["may_remove"]


def test_only_repairs_go_on_until_the_last_hold_is_released():
    encode = owe(ENCODE)
    for hold in [run("backup", "hold", "--for=2h").strip() for _ in range(2)]:
        assert not drives_may_remove()
        assert not holds.may_collect()
        assert Lease.claim(encode) is None
        assert Lease.claim(owe(REPAIR, hold))
        run("backup", "release", hold)

    assert drives_may_remove()
    assert Lease.claim(encode)


def test_the_program_does_not_start_while_a_job_finishes_its_step(tmp_path):
    lease = Lease.claim(owe(ENCODE))
    holder = file_copy.Holder(0, print)
    lease.renew()
    assert lease.family_paused

    with pytest.raises(OperationAborted, match=r"running jobs \(encode\)"):
        holder.run(["touch", str(tmp_path / "ran")])

    assert not (tmp_path / "ran").exists()
    assert not copy_holds.current()


@pytest.mark.parametrize("hours", [-1, 1])
def test_a_hold_runs_out_but_not_right_after_a_restart(hours):
    hold, then = copy_holds.begin(60, "test"), clock.now() + timedelta(hours=hours)
    CopyHold.objects.update(renewed=then)
    statements.one("SELECT history_begin('start')")
    assert not drives_may_remove()

    DatabaseHistory.objects.update(began=then)

    assert drives_may_remove()
    with pytest.raises(CommandError, match="ran out"):
        run("backup", "release", str(hold))


@pytest.mark.parametrize(
    ("event", "cause"),
    [
        (lambda: owe(RECLAIM, "shortage"), "writes needed the space"),
        (lambda: statements.one("SELECT history_begin('restore')"), "recovery"),
    ],
)
def test_losing_the_hold_fails_the_command_though_its_program_succeeds(monkeypatch, event, cause):
    monkeypatch.setattr(
        file_copy.Holder, "_renew_during", lambda *_: (event(), drives_may_remove())
    )

    with pytest.raises(CommandError, match=cause):
        run("backup", "hold", "--", "true")


def test_the_command_outlasts_an_outage_and_adds_nothing_to_the_output(monkeypatch):
    failures, renew = [False, False, False, True, True], copy_holds.renew

    def renew_unless_down(*arguments):
        if failures and failures.pop(0):
            raise OperationalError
        renew(*arguments)

    monkeypatch.setattr(copy_holds, "renew", renew_unless_down)

    assert run("backup", "hold", "--", "true") == ""
    assert not failures


@pytest.mark.parametrize(("script", "code"), [("exit 24", 24), ("kill $$", 143)])
def test_the_programs_status_is_passed_on(script, code):
    with pytest.raises(CommandError, match="The hold lasted") as failure:
        run("backup", "hold", "--", "sh", "-c", script)

    assert failure.value.returncode == code
    assert not copy_holds.current()


def test_low_space_is_reported_once(monkeypatch):
    monkeypatch.setattr(file_copy, "_still_moving", lambda _: "")
    with held("covered"):
        Drive.objects.update(state="active", size_bytes=100, free_bytes=9, trash_bytes=50)

        assert run_on_terminal("backup", "hold", "--for=1h").count("a tenth free") == 1


@pytest.mark.parametrize(
    "words", ["", "--for=0", "--for=8d", "--for=nan", "--for=1h true", "/none"]
)
def test_bad_arguments_take_no_hold(words):
    with pytest.raises(CommandError):
        run("backup", "hold", *words.split())

    assert not copy_holds.current()


def test_the_program_gets_the_callers_variables_and_descriptors(monkeypatch, tmp_path):
    monkeypatch.setitem(configuration._INHERITED, "AWS_PROFILE", "offsite")
    monkeypatch.setenv("EXPORTED_SETTING", "secret")
    with (tmp_path / "seen").open("w") as file:
        os.set_inheritable(file.fileno(), True)
        script = f"echo $AWS_PROFILE $EXPORTED_SETTING > /dev/fd/{file.fileno()}"

        run("backup", "hold", "--", "sh", "-c", script)

    assert (tmp_path / "seen").read_text() == "offsite\n"


@pytest.mark.parametrize("kind", ["master", "node"])
def test_no_key_is_rotated_during_a_hold(kind):
    copy_holds.begin(60, "test")

    with pytest.raises(CommandError, match="could miss the new key"):
        run("keys", "rotate", kind)


def test_a_hold_waits_for_a_running_key_rotation():
    with psycopg.connect(**connection.get_connection_params()) as other:
        other.execute(f"SELECT pg_advisory_xact_lock({copy_holds.KEY_ROTATION_LOCK})")

        with pytest.raises(OperationAborted, match="a key rotation"):
            file_copy.Holder(0, print).hold_for(60)
