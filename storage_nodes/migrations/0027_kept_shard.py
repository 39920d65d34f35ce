"""The files that a recovery could not link into quarantine."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0026_features_and_mark")]

    operations = [
        migrations.CreateModel(
            name="KeptShard",
            fields=[
                ("id", models.UUIDField(primary_key=True, serialize=False)),
                ("segment_id", models.UUIDField(db_index=True)),
                ("epoch", models.IntegerField()),
                ("index", models.IntegerField()),
                ("drive", models.IntegerField()),
                ("path", models.TextField(help_text="Relative to the drive's directory")),
                ("reason", models.TextField()),
            ],
            options={"db_table": "kept_shard"},
        ),
    ]
