from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0009_key_names")]

    operations = [
        migrations.RemoveConstraint(model_name="accesskey", name="access_key_id"),
        migrations.AddConstraint(
            model_name="accesskey",
            constraint=models.CheckConstraint(
                condition=models.Q(
                    id__regex=r"^(?!(console|role|session|system|token|user):)[^,\x01-\x1f]{3,128}$"
                ),
                name="access_key_id",
            ),
        ),
    ]
