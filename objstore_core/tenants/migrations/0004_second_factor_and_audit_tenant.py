"""Second factors, and a tenant on audit entries."""

import django.db.models.deletion
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0003_tiers"),
        migrations.swappable_dependency(settings.AUTH_USER_MODEL),
    ]

    operations = [
        migrations.CreateModel(
            name="SecondFactor",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                (
                    "name",
                    models.CharField(
                        help_text="The human-readable name of this device.", max_length=64
                    ),
                ),
                (
                    "confirmed",
                    models.BooleanField(default=True, help_text="Is this device ready for use?"),
                ),
                ("secret", models.BinaryField()),
                ("recovery_digests", models.JSONField(editable=False)),
                (
                    "last_step",
                    models.BigIntegerField(
                        default=-1, help_text="Codes up to this one are used up."
                    ),
                ),
            ],
            options={
                "db_table": "second_factor",
            },
        ),
        migrations.AddField(
            model_name="audit",
            name="tenant_id",
            field=models.UUIDField(blank=True, help_text="Empty: for operators only.", null=True),
        ),
        migrations.AddIndex(
            model_name="audit",
            index=models.Index(
                condition=models.Q(("tenant_id__isnull", False)),
                fields=["tenant_id", "id"],
                name="audit_tenant",
            ),
        ),
        migrations.AddField(
            model_name="secondfactor",
            name="user",
            field=models.OneToOneField(
                on_delete=django.db.models.deletion.CASCADE, to=settings.AUTH_USER_MODEL
            ),
        ),
    ]
