"""Writers of today are not refused while its partition is made."""

from pathlib import Path

from django.db import migrations

SQL = Path(__file__).parent.parent / "sql"


class Migration(migrations.Migration):
    dependencies = [
        ("jobs", "0001_initial"),
    ]

    operations = [
        migrations.RunSQL((SQL / "partitions.sql").read_text(), migrations.RunSQL.noop),
    ]
