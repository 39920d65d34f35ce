from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("objstore_namespace", "0003_drive_loss"),
    ]

    operations = [
        migrations.AddField(
            model_name="syncstate",
            name="running_at",
            field=models.DateTimeField(help_text="The last heartbeat of this cell.", null=True),
        ),
        migrations.AddField(
            model_name="syncstate",
            name="unconfirmed",
            field=models.JSONField(help_text="Cells that may have taken buckets over.", null=True),
        ),
    ]
