"""CDNs, attached buckets and the queue of purges."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import objstore_core.base.names


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        ("tenants", "0007_transitive_tags"),
    ]

    operations = [
        migrations.CreateModel(
            name="Cdn",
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
                (
                    "kind",
                    models.TextField(
                        choices=[
                            ("varnish", "Varnish"),
                            ("nginx", "nginx"),
                            ("cloudflare", "Cloudflare"),
                            ("fastly", "Fastly"),
                            ("cloudfront", "CloudFront"),
                        ]
                    ),
                ),
                (
                    "urls",
                    models.JSONField(
                        help_text="Where purges go: each edge server, or the provider's API."
                    ),
                ),
                (
                    "resource_id",
                    models.TextField(blank=True, help_text="The zone, service or distribution."),
                ),
                (
                    "domain",
                    models.TextField(blank=True, help_text="Tenants may attach at BUCKET.DOMAIN."),
                ),
                ("scheme", models.TextField(default="https", help_text="Of public URLs.")),
                (
                    "port",
                    models.IntegerField(
                        blank=True, help_text="Of public URLs, if unusual.", null=True
                    ),
                ),
                ("secret", models.BinaryField()),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                (
                    "tenant",
                    models.ForeignKey(
                        blank=True,
                        db_constraint=False,
                        help_text="Empty for all tenants.",
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="tenants.tenant",
                    ),
                ),
            ],
            options={
                "verbose_name": "CDN",
                "db_table": "cdn",
            },
        ),
        migrations.CreateModel(
            name="Attachment",
            fields=[
                ("bucket_id", models.UUIDField(primary_key=True, serialize=False)),
                ("bucket", models.TextField()),
                ("host", models.TextField(unique=True)),
                (
                    "ttl_s",
                    models.IntegerField(
                        help_text="For objects that name no lifetime of their own."
                    ),
                ),
                (
                    "cdn",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="attachments",
                        to="cdn.cdn",
                    ),
                ),
            ],
            options={
                "db_table": "cdn_attachment",
            },
        ),
        migrations.CreateModel(
            name="Purge",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("url_index", models.SmallIntegerField()),
                ("bucket_id", models.UUIDField(null=True)),
                ("host", models.TextField(blank=True)),
                (
                    "scope",
                    models.TextField(
                        choices=[
                            ("key", "Key"),
                            ("prefix", "Prefix"),
                            ("bucket", "Bucket"),
                            ("all", "All"),
                        ]
                    ),
                ),
                ("path", models.TextField(blank=True, help_text="The key or prefix.")),
                ("reason", models.TextField()),
                (
                    "state",
                    models.TextField(
                        choices=[("queued", "Queued"), ("sent", "Sent once"), ("done", "Done")],
                        default="queued",
                    ),
                ),
                (
                    "created",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now()),
                ),
                (
                    "due",
                    models.DateTimeField(
                        db_default=django.db.models.functions.datetime.Now(),
                        help_text="Once it is done, when it finished.",
                    ),
                ),
                ("failures", models.IntegerField(default=0, help_text="Since it was last sent.")),
                ("last_error", models.TextField(blank=True, default="")),
                (
                    "cdn",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="purges",
                        to="cdn.cdn",
                    ),
                ),
            ],
            options={
                "db_table": "cdn_purge",
                "indexes": [
                    models.Index(
                        condition=models.Q(("state", "done"), _negated=True),
                        fields=["cdn", "url_index", "due"],
                        name="cdn_purge_due",
                    ),
                    models.Index(fields=["cdn", "id"], name="cdn_purge_history"),
                    models.Index(fields=["bucket_id", "id"], name="cdn_purge_of_bucket"),
                ],
            },
        ),
    ]
