"""Who owns what lies outside the store, and when the clock was last journaled."""

import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("jobs", "0011_clock_state"),
    ]

    operations = [
        migrations.CreateModel(
            name="OutsidePlace",
            fields=[
                ("name", models.TextField(primary_key=True, serialize=False)),
                (
                    "generation",
                    models.IntegerField(
                        default=0, help_text="The last takeover that has reached it"
                    ),
                ),
                (
                    "state",
                    models.TextField(
                        choices=[
                            ("owned", "Owned"),
                            ("foreign", "Foreign"),
                            ("damaged", "Damaged"),
                            ("unrecorded", "Unrecorded"),
                        ]
                    ),
                ),
                ("reason", models.TextField(default="")),
                (
                    "checked",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "db_table": "outside_place",
            },
        ),
        migrations.AddField(
            model_name="clockstate",
            name="journaled",
            field=models.DateTimeField(null=True),
        ),
        migrations.CreateModel(
            name="StoreInstance",
            fields=[
                ("id", models.SmallIntegerField(primary_key=True, serialize=False)),
                (
                    "generation",
                    models.IntegerField(default=0, help_text="How often ownership was taken"),
                ),
                (
                    "copy_reason",
                    models.TextField(default="", help_text="Why it changes nothing outside"),
                ),
                (
                    "drives",
                    models.JSONField(
                        default=dict, help_text="The fingerprints of each drive's files"
                    ),
                ),
                (
                    "resumed",
                    models.JSONField(default=list, help_text="The job types resumed in this copy"),
                ),
            ],
            options={
                "db_table": "store_instance",
                "constraints": [
                    models.CheckConstraint(
                        condition=models.Q(("id", 1)), name="store_instance_one_row"
                    )
                ],
            },
        ),
    ]
