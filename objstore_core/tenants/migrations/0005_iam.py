"""Groups, roles, managed policies, OIDC providers and sessions."""

import django.db.models.deletion
import django.db.models.functions.datetime
import django.db.models.functions.text
from django.conf import settings
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0004_second_factor_and_audit_tenant"),
        migrations.swappable_dependency(settings.AUTH_USER_MODEL),
    ]

    operations = [
        migrations.CreateModel(
            name="IamGroup",
            fields=[
                ("path", models.TextField(db_default="/", default="/", editable=False)),
                ("inline_policies", models.JSONField(db_default={}, default=dict, editable=False)),
                (
                    "attached_policies",
                    models.JSONField(db_default=[], default=list, editable=False),
                ),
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
                ("revision", models.BigIntegerField(default=0, editable=False)),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
            ],
            options={
                "verbose_name": "IAM group",
                "db_table": "iam_group",
            },
        ),
        migrations.CreateModel(
            name="IamRole",
            fields=[
                ("path", models.TextField(db_default="/", default="/", editable=False)),
                ("inline_policies", models.JSONField(db_default={}, default=dict, editable=False)),
                (
                    "attached_policies",
                    models.JSONField(db_default=[], default=list, editable=False),
                ),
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
                ("revision", models.BigIntegerField(default=0, editable=False)),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                ("trust_policy", models.TextField()),
                ("description", models.TextField(blank=True, default="")),
                ("max_session_s", models.IntegerField(default=3600)),
                ("tags", models.JSONField(default=dict)),
            ],
            options={
                "verbose_name": "IAM role",
                "db_table": "iam_role",
            },
        ),
        migrations.CreateModel(
            name="IamSession",
            fields=[
                (
                    "id",
                    models.TextField(
                        help_text="The access key id.", primary_key=True, serialize=False
                    ),
                ),
                ("secret", models.BinaryField()),
                ("token_digest", models.TextField(editable=False)),
                ("name", models.TextField(blank=True)),
                ("policy", models.TextField(blank=True)),
                ("policy_arns", models.JSONField(default=list)),
                ("audience", models.TextField(blank=True)),
                ("claims", models.JSONField(default=dict)),
                ("issued_to", models.TextField()),
                ("created", models.DateTimeField()),
                ("expires_at", models.DateTimeField(db_index=True)),
            ],
            options={
                "verbose_name": "temporary session",
                "db_table": "iam_session",
            },
        ),
        migrations.CreateModel(
            name="ManagedPolicy",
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
                ("revision", models.BigIntegerField(default=0, editable=False)),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                ("path", models.TextField(default="/")),
                ("description", models.TextField(blank=True, default="")),
                ("versions", models.JSONField()),
                ("default_version", models.TextField(default="v1")),
                (
                    "last_version",
                    models.IntegerField(default=1, help_text="Version ids are not reused."),
                ),
                ("tags", models.JSONField(default=dict)),
            ],
            options={
                "verbose_name": "managed policy",
                "verbose_name_plural": "managed policies",
                "db_table": "iam_policy",
            },
        ),
        migrations.CreateModel(
            name="Membership",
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
            ],
            options={
                "verbose_name": "IAM group membership",
                "db_table": "iam_membership",
            },
        ),
        migrations.CreateModel(
            name="OidcProvider",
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
                ("revision", models.BigIntegerField(default=0, editable=False)),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                ("url", models.TextField()),
                ("client_ids", models.JSONField(default=list)),
                (
                    "thumbprints",
                    models.JSONField(default=list, help_text="Stored for clients; not used."),
                ),
                ("tags", models.JSONField(default=dict)),
            ],
            options={
                "verbose_name": "OIDC provider",
                "db_table": "iam_oidc_provider",
            },
        ),
        migrations.AddField(
            model_name="accountuser",
            name="attached_policies",
            field=models.JSONField(db_default=[], default=list, editable=False),
        ),
        migrations.AddField(
            model_name="accountuser",
            name="inline_policies",
            field=models.JSONField(db_default={}, default=dict, editable=False),
        ),
        migrations.AddField(
            model_name="accountuser",
            name="path",
            field=models.TextField(db_default="/", default="/", editable=False),
        ),
        migrations.AddField(
            model_name="accountuser",
            name="tags",
            field=models.JSONField(db_default={}, default=dict, editable=False),
        ),
        migrations.AddField(
            model_name="consoleaccount",
            name="oidc_issuer",
            field=models.TextField(
                blank=True, db_default="", default="", verbose_name="OIDC issuer"
            ),
        ),
        migrations.AddField(
            model_name="consoleaccount",
            name="oidc_subject",
            field=models.TextField(
                blank=True, db_default="", default="", verbose_name="OIDC subject"
            ),
        ),
        migrations.AddConstraint(
            model_name="consoleaccount",
            constraint=models.UniqueConstraint(
                condition=models.Q(("oidc_subject", ""), _negated=True),
                fields=("oidc_issuer", "oidc_subject"),
                name="console_account_oidc",
            ),
        ),
        migrations.AddField(
            model_name="iamgroup",
            name="tenant",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.CASCADE, related_name="+", to="tenants.tenant"
            ),
        ),
        migrations.AddField(
            model_name="iamrole",
            name="tenant",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.CASCADE, related_name="+", to="tenants.tenant"
            ),
        ),
        migrations.AddField(
            model_name="iamsession",
            name="parent",
            field=models.ForeignKey(
                db_constraint=False,
                null=True,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="+",
                to="tenants.iamsession",
            ),
        ),
        migrations.AddField(
            model_name="iamsession",
            name="role",
            field=models.ForeignKey(
                db_constraint=False,
                null=True,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="sessions",
                to="tenants.iamrole",
            ),
        ),
        migrations.AddField(
            model_name="iamsession",
            name="source_key",
            field=models.ForeignKey(
                db_constraint=False,
                null=True,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="+",
                to="tenants.accesskey",
            ),
        ),
        migrations.AddField(
            model_name="iamsession",
            name="user",
            field=models.ForeignKey(
                db_constraint=False,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="sessions",
                to="tenants.accountuser",
            ),
        ),
        migrations.AddField(
            model_name="managedpolicy",
            name="tenant",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.CASCADE, related_name="+", to="tenants.tenant"
            ),
        ),
        migrations.AddField(
            model_name="membership",
            name="group",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.CASCADE,
                related_name="memberships",
                to="tenants.iamgroup",
            ),
        ),
        migrations.AddField(
            model_name="membership",
            name="user",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.CASCADE,
                related_name="memberships",
                to="tenants.accountuser",
            ),
        ),
        migrations.AddField(
            model_name="oidcprovider",
            name="tenant",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.CASCADE, related_name="+", to="tenants.tenant"
            ),
        ),
        migrations.AddField(
            model_name="iamsession",
            name="provider",
            field=models.ForeignKey(
                db_constraint=False,
                null=True,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="sessions",
                to="tenants.oidcprovider",
            ),
        ),
        migrations.AddConstraint(
            model_name="iamgroup",
            constraint=models.UniqueConstraint(
                models.F("tenant"),
                django.db.models.functions.text.Lower("name"),
                name="iam_group_name",
            ),
        ),
        migrations.AddConstraint(
            model_name="iamrole",
            constraint=models.UniqueConstraint(
                models.F("tenant"),
                django.db.models.functions.text.Lower("name"),
                name="iam_role_name",
            ),
        ),
        migrations.AddConstraint(
            model_name="managedpolicy",
            constraint=models.UniqueConstraint(
                models.F("tenant"),
                django.db.models.functions.text.Lower("name"),
                name="iam_policy_name",
            ),
        ),
        migrations.AddConstraint(
            model_name="managedpolicy",
            constraint=models.CheckConstraint(
                condition=models.Q(("versions__has_key", models.F("default_version"))),
                name="iam_policy_default",
            ),
        ),
        migrations.AddConstraint(
            model_name="membership",
            constraint=models.UniqueConstraint(fields=("group", "user"), name="iam_member_once"),
        ),
        migrations.AddConstraint(
            model_name="oidcprovider",
            constraint=models.UniqueConstraint(
                models.F("tenant"),
                django.db.models.functions.text.Lower("name"),
                name="iam_oidc_provider_name",
            ),
        ),
        migrations.AddConstraint(
            model_name="iamsession",
            constraint=models.CheckConstraint(
                condition=models.Q(
                    ("source_key__isnull", True), ("provider__isnull", True), _connector="XOR"
                ),
                name="iam_session_source",
            ),
        ),
    ]
