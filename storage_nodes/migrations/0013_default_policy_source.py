"""Who chose the default storage policy, and for which drives."""

import django.contrib.postgres.fields
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0012_key_fingerprint"),
    ]

    operations = [
        migrations.AddField(
            model_name="defaultpolicy",
            name="source",
            field=models.TextField(
                choices=[
                    ("automatic", "Automatic"),
                    ("operator", "Operator"),
                    ("setting", "Setting"),
                ],
                db_default="automatic",
            ),
        ),
        migrations.AddField(
            model_name="defaultpolicy",
            name="first_policy",
            field=models.TextField(
                blank=True,
                db_default="",
                help_text="The policy before it first changed; empty until then",
            ),
        ),
        migrations.AddField(
            model_name="defaultpolicy",
            name="topology",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.TextField(),
                db_default=[],
                help_text="The drive, node and zone of each drive that an automatic choice was made for",
                size=None,
            ),
        ),
    ]
