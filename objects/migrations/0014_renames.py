"""Recent renames, and remote copies that several versions share."""

from django.db import migrations, models
from django.db.models.functions import Now


class Migration(migrations.Migration):
    dependencies = [("objects", "0013_segment_erasure")]

    operations = [
        migrations.CreateModel(
            name="Rename",
            fields=[
                ("version_id", models.UUIDField(primary_key=True, serialize=False)),
                ("bucket_id", models.UUIDField()),
                ("key", models.TextField(db_collation="C")),
                ("is_null", models.BooleanField()),
                ("source_id", models.UUIDField(db_index=True)),
                ("marker_id", models.UUIDField(null=True, db_index=True)),
                (
                    "token",
                    models.TextField(
                        null=True, help_text="A digest of the client token, user and bucket."
                    ),
                ),
                (
                    "arguments",
                    models.TextField(
                        null=True, help_text="A digest of what the token was sent with."
                    ),
                ),
                ("created", models.DateTimeField(db_default=Now(), db_index=True)),
            ],
            options={
                "db_table": "object_rename",
                "constraints": [
                    models.UniqueConstraint(fields=["token"], name="object_rename_token")
                ],
            },
        ),
        migrations.AddField(
            model_name="remotecopy",
            name="shared_by",
            field=models.JSONField(
                null=True,
                help_text="The ids of all its versions, if renames have left it with several.",
            ),
        ),
    ]
