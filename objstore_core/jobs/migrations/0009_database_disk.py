"""The free space that each host has measured for its embedded PostgreSQL."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("jobs", "0008_job_pause")]

    operations = [
        migrations.CreateModel(
            name="DatabaseDisk",
            fields=[
                ("id", models.TextField(primary_key=True, serialize=False)),
                ("name", models.TextField()),
                ("is_standby", models.BooleanField()),
                ("size_bytes", models.BigIntegerField()),
                ("free_bytes", models.BigIntegerField()),
                ("state", models.TextField()),
                ("measured", models.DateTimeField()),
            ],
            options={"db_table": "database_disk"},
        ),
    ]
