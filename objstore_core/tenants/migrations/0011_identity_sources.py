"""Identity sources, their mappings and their people."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0010_root_key_ids"),
    ]

    operations = [
        migrations.CreateModel(
            name="ExternalAccount",
            fields=[
                ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                (
                    "external_id",
                    models.TextField(
                        db_index=True, help_text="It is never given to another person."
                    ),
                ),
                (
                    "subject",
                    models.TextField(db_index=True, help_text="The DN or the `sub` claim."),
                ),
                ("name", models.TextField()),
                ("groups", models.JSONField(default=list)),
                ("claimed_policies", models.JSONField(default=list)),
                ("as_of", models.DateTimeField()),
                (
                    "state",
                    models.TextField(
                        choices=[
                            ("active", "Active"),
                            ("unmapped", "Unmapped"),
                            ("unconfirmed", "Unconfirmed"),
                            ("source_disabled", "Source Disabled"),
                            ("departed", "Departed"),
                        ],
                        default="active",
                    ),
                ),
                ("owns_suspension", models.BooleanField(default=False)),
            ],
            options={
                "db_table": "identity_account",
            },
        ),
        migrations.CreateModel(
            name="IdentityMapping",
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
                ("kind", models.TextField(choices=[("group", "Group"), ("user", "User")])),
                (
                    "subject",
                    models.TextField(help_text="A normalized DN, or the value of a claim."),
                ),
                ("role", models.TextField(help_text="A console role, or `none`.")),
            ],
            options={
                "db_table": "identity_mapping",
            },
        ),
        migrations.CreateModel(
            name="IdentitySource",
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
                ("name", models.TextField(unique=True)),
                ("kind", models.TextField(choices=[("ldap", "LDAP"), ("oidc", "OpenID Connect")])),
                ("enabled", models.BooleanField(default=True)),
                ("options", models.JSONField(default=dict)),
                ("secret", models.BinaryField()),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "db_table": "identity_source",
            },
        ),
        migrations.RemoveConstraint(
            model_name="iamsession",
            name="iam_session_source",
        ),
        migrations.AddConstraint(
            model_name="iamsession",
            constraint=models.CheckConstraint(
                condition=models.Q(
                    ("source_key__isnull", True), ("provider__isnull", True), _connector="OR"
                ),
                name="iam_session_source",
            ),
        ),
        migrations.AddField(
            model_name="externalaccount",
            name="user",
            field=models.OneToOneField(
                on_delete=django.db.models.deletion.CASCADE,
                related_name="external",
                to="tenants.accountuser",
            ),
        ),
        migrations.AddField(
            model_name="identitymapping",
            name="group",
            field=models.OneToOneField(
                on_delete=django.db.models.deletion.CASCADE,
                related_name="mapping",
                to="tenants.iamgroup",
            ),
        ),
        migrations.CreateModel(
            name="SyncStatus",
            fields=[
                (
                    "source",
                    models.OneToOneField(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="sync",
                        serialize=False,
                        to="tenants.identitysource",
                    ),
                ),
                ("succeeded", models.DateTimeField(null=True)),
                ("error", models.TextField(default="")),
            ],
            options={
                "verbose_name": "identity synchronization",
                "db_table": "identity_sync",
            },
        ),
        migrations.AddField(
            model_name="identitysource",
            name="tenant",
            field=models.ForeignKey(
                null=True,
                on_delete=django.db.models.deletion.SET_NULL,
                related_name="+",
                to="tenants.tenant",
            ),
        ),
        migrations.AddField(
            model_name="identitymapping",
            name="source",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.CASCADE,
                related_name="mappings",
                to="tenants.identitysource",
            ),
        ),
        migrations.AddField(
            model_name="externalaccount",
            name="source",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.CASCADE,
                related_name="accounts",
                to="tenants.identitysource",
            ),
        ),
    ]
