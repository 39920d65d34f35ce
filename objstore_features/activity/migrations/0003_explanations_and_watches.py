"""The explanation of a failed request, and live views of requests."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("activity", "0002_daily_traffic")]

    operations = [
        migrations.AddField(
            model_name="failedrequest",
            name="explanation",
            field=models.TextField(db_default="{}", help_text="JSON: what decided the failure."),
        ),
        migrations.CreateModel(
            name="RequestWatch",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("tenant_id", models.UUIDField(help_text="Empty for all tenants.", null=True)),
                ("term", models.TextField()),
                ("expires_at", models.DateTimeField()),
                (
                    "seen",
                    models.BigIntegerField(
                        default=0, help_text="Matching requests, including dropped ones."
                    ),
                ),
                ("requests", models.JSONField(default=list, help_text="Oldest first.")),
            ],
            options={"db_table": "request_watch", "verbose_name_plural": "request watches"},
        ),
    ]
