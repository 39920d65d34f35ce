"""A node can be announced as restarting."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0014_cluster_setting"),
    ]

    operations = [
        migrations.AddField(
            model_name="node",
            name="restarting_until",
            field=models.DateTimeField(
                editable=False,
                help_text="It counts as down until then, or until it starts",
                null=True,
            ),
        ),
    ]
