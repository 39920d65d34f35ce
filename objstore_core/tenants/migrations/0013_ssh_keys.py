"""The SSH keys of users, and the host keys of the SFTP server."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0012_identity_entry_ids"),
    ]

    operations = [
        migrations.CreateModel(
            name="SshHostKey",
            fields=[
                (
                    "id",
                    models.TextField(
                        help_text="The type of key.", primary_key=True, serialize=False
                    ),
                ),
                ("secret", models.BinaryField()),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "verbose_name": "SSH host key",
                "db_table": "ssh_host_key",
            },
        ),
        migrations.CreateModel(
            name="SshKey",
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
                ("name", models.TextField()),
                ("public_key", models.TextField()),
                ("fingerprint", models.TextField()),
                (
                    "root",
                    models.TextField(
                        blank=True, help_text="The bucket and folder that it is confined to."
                    ),
                ),
                ("revoked", models.BooleanField(default=False)),
                ("expires_at", models.DateTimeField(blank=True, null=True)),
                ("revision", models.BigIntegerField(db_default=0, default=0, editable=False)),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                (
                    "user",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="ssh_keys",
                        to="tenants.accountuser",
                    ),
                ),
            ],
            options={
                "verbose_name": "SSH key",
                "db_table": "ssh_key",
                "constraints": [
                    models.UniqueConstraint(
                        condition=models.Q(("revoked", False)),
                        fields=("fingerprint", "user"),
                        name="ssh_key_once",
                    ),
                    models.UniqueConstraint(
                        condition=models.Q(("revoked", False)),
                        fields=("user", "name"),
                        name="ssh_key_name",
                    ),
                ],
            },
        ),
    ]
