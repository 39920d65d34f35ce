"""What `objstore backup restore` accepts and refuses before it touches anything."""

import os
from argparse import ArgumentTypeError
from datetime import UTC, datetime

import pytest

from objstore_core.base import clock
from objstore_core.base.errors import BackupError
from objstore_site.management.commands.backup import parse_time
from objstore_site.recovery import restore
from objstore_site.system import privileges


@pytest.mark.parametrize(
    "text",
    [
        "2026-03-01T14:30:00Z",
        "2026-03-01t14:30:00.000z",
        " 2026-03-01 14:30 ",
        "2026-03-01 14:30:00 UTC",
        "2026-03-01 16:30:00+02",
    ],
)
def test_times_are_read_as_people_write_them(text):
    assert parse_time(text) == datetime(2026, 3, 1, 14, 30, tzinfo=UTC)


def test_a_time_may_be_relative():
    assert (clock.now() - parse_time("1h30m ago")).total_seconds() == pytest.approx(5400, abs=600)


@pytest.mark.parametrize("text", ["", "yesterday", "ago", "-5m ago", "99999999d ago", "14:30"])
def test_other_times_are_refused(text):
    with pytest.raises(ArgumentTypeError, match="expected a time"):
        parse_time(text)


@pytest.mark.parametrize("restore_access", [False, True])
def test_no_protection_is_promised_for_a_gap_in_the_journal(restore_access):
    promise = restore.consequence(clock.now(), restore_access)
    limited = restore.consequence(clock.now(), restore_access, accept_gaps=True)

    assert "gap" not in promise
    assert limited.startswith(f"{promise} Revocations and locks in a gap")


def test_root_is_refused_on_another_users_store(tmp_path, monkeypatch):
    if os.geteuid() == 0:
        os.chown(tmp_path, 4242, 4242)
    owner = tmp_path.stat().st_uid
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(privileges, "server_account", lambda: privileges.Account(uid=owner, gid=0))
    restore.refuse_other_owner(tmp_path)

    monkeypatch.setattr(privileges, "server_account", lambda: privileges.Account(uid=1, gid=1))
    with pytest.raises(BackupError, match=f"user with id {owner}"):
        restore.refuse_other_owner(tmp_path)
