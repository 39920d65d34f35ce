"""The drive group that a tenant is pinned to."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0002_tokens_and_console_accounts"),
    ]

    operations = [
        migrations.AddField(
            model_name="tenant",
            name="drive_group",
            field=models.TextField(blank=True, db_default="", default=""),
        ),
    ]
