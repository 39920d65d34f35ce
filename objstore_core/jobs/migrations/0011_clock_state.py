"""The last reading of the database's clock, and its jumps."""

from django.db import migrations, models
from django.db.models.functions import Now


class Migration(migrations.Migration):
    dependencies = [("jobs", "0010_change_former")]

    operations = [
        migrations.CreateModel(
            name="ClockState",
            fields=[
                ("id", models.SmallIntegerField(primary_key=True, serialize=False)),
                ("seen", models.DateTimeField(db_default=Now())),
                ("jumps", models.JSONField(default=list)),
            ],
            options={
                "db_table": "clock_state",
                "constraints": [
                    models.CheckConstraint(condition=models.Q(id=1), name="clock_state_one_row")
                ],
            },
        ),
    ]
