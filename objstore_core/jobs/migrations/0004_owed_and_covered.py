"""What is owed to a job paused at its last step is not forgotten; how far the journal tells."""

from pathlib import Path

from django.db import migrations

SQL = Path(__file__).parent.parent / "sql"


class Migration(migrations.Migration):
    dependencies = [
        ("jobs", "0003_family_bounds"),
    ]

    operations = [
        migrations.RunSQL((SQL / "owe.sql").read_text(), migrations.RunSQL.noop),
        migrations.RunSQL((SQL / "journal_covers.sql").read_text(), migrations.RunSQL.noop),
    ]
