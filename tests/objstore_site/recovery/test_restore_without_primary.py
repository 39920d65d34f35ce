"""A cluster's restore does not discard what only a killed member's database may hold."""

from collections import defaultdict
from contextlib import nullcontext
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest

from objstore_core.base.errors import BackupError
from objstore_site.management.commands import backup


@pytest.mark.parametrize(
    ("was_killed", "accept_gaps", "restores"),
    [(True, False, False), (True, True, True), (False, False, True)],
)
def test_a_killed_member_needs_accept_gaps(
    tmp_path, monkeypatch, was_killed, accept_gaps, restores
):
    if was_killed:
        (tmp_path / "postmaster.pid").touch()
    recovery, source = Mock(), Mock()
    recovery.Survey.take.return_value.has_database = False
    source.preview.return_value.restored_to = datetime.now(UTC)
    monkeypatch.setattr(backup, "recovery", recovery)
    monkeypatch.setattr(backup, "FromBackup", lambda **_: source)
    for name in ("restore", "_paths"):
        monkeypatch.setattr(backup, name, Mock())
    options = defaultdict(lambda: None, yes=True, accept_gaps=accept_gaps)

    with nullcontext() if restores else pytest.raises(BackupError, match="--accept-gaps"):
        backup.Command()._restore_cluster(Mock(home=Mock(database=tmp_path)), options)

    assert recovery.recover.called == restores
