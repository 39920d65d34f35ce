from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0007_minio_volume"),
    ]

    operations = [
        migrations.CreateModel(
            name="Handover",
            fields=[
                ("version_id", models.UUIDField(primary_key=True, serialize=False)),
                ("bucket_id", models.UUIDField(db_index=True)),
                ("destinations", models.JSONField()),
            ],
            options={
                "db_table": "replication_handover",
            },
        ),
        migrations.AddField(
            model_name="link",
            name="is_inherited",
            field=models.BooleanField(
                db_default=False,
                default=False,
                help_text="It has the id from the bucket's former home.",
            ),
        ),
    ]
