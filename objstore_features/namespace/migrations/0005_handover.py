from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("objstore_namespace", "0004_downtime"),
    ]

    operations = [
        migrations.AddField(
            model_name="holding",
            name="replication_links",
            field=models.JSONField(help_text="Their ids at its home.", null=True),
        ),
        migrations.AddField(
            model_name="mirror",
            name="sends_destinations",
            field=models.BooleanField(
                db_default=False,
                help_text="Its last comparison includes the versions' replication state.",
            ),
        ),
    ]
