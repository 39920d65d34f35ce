"""Which node key each node was registered with."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0011_scrub_and_drain"),
    ]

    operations = [
        migrations.AddField(
            model_name="node",
            name="key_fingerprint",
            field=models.TextField(db_default="", editable=False),
        ),
    ]
