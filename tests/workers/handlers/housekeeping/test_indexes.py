"""A large store gets new indexes from a job instead of from its migration."""

import pytest

from objects.maintenance import indexes
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import GiveUp
from workers.handlers.housekeeping.indexes import indexes as handler


def test_a_job_builds_missing_and_interrupted_indexes(database, monkeypatch):
    assert indexes.missing() == []
    statements.changed("DROP INDEX version_age")
    statements.changed(
        "UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'version_foreign'::regclass"
    )
    monkeypatch.setattr(indexes, "SMALL_TABLE_BYTES", -1)

    indexes.ensure()
    assert Job.objects.filter(family="indexes").exists()
    assert indexes.missing() == ["version_age", "version_foreign"]

    with monkeypatch.context() as patch:
        patch.setattr(indexes, "UNSAFE_SERVERS", range(10**6))
        with pytest.raises(GiveUp, match="Update it"):
            list(handler("", None, None))
    assert len(indexes.missing()) == 2

    list(handler("", None, None))
    assert indexes.missing() == []
