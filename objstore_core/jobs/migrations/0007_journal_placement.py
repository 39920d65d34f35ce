"""Which drives hold the journal's files."""

from django.db import migrations

# One row for all files of a kind that are on the same drives; see `jobs.journal_placement`.
CREATE = """
CREATE TABLE journal_placement (
    kind text NOT NULL,
    drives integer[] NOT NULL,
    last_number bigint NOT NULL,
    recorded bigserial,
    PRIMARY KEY (kind, drives)
)
"""


class Migration(migrations.Migration):
    dependencies = [
        ("jobs", "0006_job_rate"),
    ]

    operations = [migrations.RunSQL(CREATE, "DROP TABLE journal_placement")]
