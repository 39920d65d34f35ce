"""A large store gets new indexes from a job instead of from its migration."""

from objects.maintenance import indexes
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import Job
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

    list(handler("", None, None))
    assert indexes.missing() == []
