"""A restore of a running cluster needs the journal to have the latest changes."""

import sys

import pytest

from objstore_core.base.errors import BackupError
from objstore_site.recovery import cluster


def test_a_failed_flush_stops_a_restore_unless_the_loss_is_accepted(monkeypatch):
    failing = [sys.executable, "-c", "raise SystemExit('No drive is writable.')"]
    monkeypatch.setattr(cluster, "python_command", lambda module: failing)

    with pytest.raises(BackupError, match=r"No drive is writable.*--accept-gaps"):
        cluster.flush_journal(is_required=True)
    cluster.flush_journal(is_required=False)
