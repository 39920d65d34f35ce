"""Archiving the WAL that a restore to a recent time needs."""

from unittest.mock import Mock, create_autospec

import pytest

from objstore_core.base.errors import BackupError
from objstore_features.backup import archiver
from objstore_features.backup.models import BackupState
from tests.support.backups import at

pytestmark = pytest.mark.django_db


@pytest.fixture
def archive(monkeypatch: pytest.MonkeyPatch) -> Mock:
    mock: Mock = create_autospec(archiver.archive_new_wal)
    monkeypatch.setattr(archiver, "archive_new_wal", mock)
    BackupState.load()
    return mock


@pytest.mark.parametrize(("chain", "hour", "rounds"), [("a", 2, 1), ("a", 0, 0), ("", 2, 0)])
def test_only_a_chain_that_ends_too_early_is_extended(
    archive: Mock, chain: str, hour: int, rounds: int
) -> None:
    BackupState.change(chain=chain, archived=at(1))
    archiver.archive_until(at(hour))
    assert archive.call_count == rounds


def test_a_failure_is_only_logged(archive: Mock, caplog: pytest.LogCaptureFixture) -> None:
    BackupState.change(chain="a", archived=at(1))
    archive.side_effect = BackupError("The destination is full.")
    archiver.archive_until(at(2))
    assert "not archived" in caplog.text
