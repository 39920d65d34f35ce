"""When a legal hold last changed, which orders changes across regions."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("objects", "0008_replicas"),
    ]

    operations = [
        migrations.AddField(
            model_name="version",
            name="hold_changed_at",
            field=models.DateTimeField(help_text="When the legal hold last changed.", null=True),
        ),
    ]
