"""The backup settings that operators save for all hosts."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("objstore_backup", "0001_initial")]

    operations = [
        migrations.CreateModel(
            name="BackupSettings",
            fields=[
                (
                    "id",
                    models.SmallIntegerField(
                        default=1, editable=False, primary_key=True, serialize=False
                    ),
                ),
                (
                    "destination",
                    models.TextField(blank=True, default="", help_text="A storage backend"),
                ),
                ("options", models.BinaryField(default=b"")),
                ("enabled", models.BooleanField(null=True)),
                ("interval_s", models.IntegerField(null=True)),
                ("keep_s", models.IntegerField(null=True)),
                ("keep_at_most", models.IntegerField(null=True)),
            ],
            options={
                "verbose_name_plural": "backup settings",
                "db_table": "backup_settings",
                "constraints": [
                    models.CheckConstraint(
                        condition=models.Q(("id", 1)), name="backup_settings_one_row"
                    )
                ],
            },
        ),
    ]
