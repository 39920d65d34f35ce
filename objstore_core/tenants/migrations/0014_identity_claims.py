from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0013_ssh_keys"),
    ]

    operations = [
        migrations.AddField(
            model_name="externalaccount",
            name="claims",
            field=models.JSONField(db_default=models.Value({}, models.JSONField()), default=dict),
        ),
    ]
