"""The record of the identities that came from a remote."""

import django.db.models.deletion
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    dependencies = [
        ("replication", "0004_follow_mode"),
        ("tenants", "0008_service_accounts"),
    ]

    operations = [
        migrations.AddField(
            model_name="import",
            name="identities",
            field=models.JSONField(
                db_default={},
                default=dict,
                help_text="Their source, how many came, and the findings.",
            ),
        ),
        migrations.CreateModel(
            name="ImportedIdentity",
            fields=[
                (
                    "id",
                    models.UUIDField(
                        default=objstore_core.base.names.new_id,
                        editable=False,
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("kind", models.TextField()),
                ("name", models.TextField()),
                (
                    "local_id",
                    models.TextField(help_text="Tells it from a later one of the same name."),
                ),
                (
                    "fingerprint",
                    models.TextField(help_text="A keyed hash of what was last applied."),
                ),
                (
                    "remote",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        to="replication.remote",
                    ),
                ),
                (
                    "tenant",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        to="tenants.tenant",
                    ),
                ),
            ],
            options={
                "verbose_name_plural": "imported identities",
                "db_table": "import_identity",
                "constraints": [
                    models.UniqueConstraint(
                        fields=("remote", "tenant", "kind", "name"), name="import_identity_once"
                    )
                ],
            },
        ),
    ]
