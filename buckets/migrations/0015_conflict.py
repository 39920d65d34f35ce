from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("buckets", "0014_audit_and_mfa_delete"),
    ]

    operations = [
        migrations.RemoveConstraint(
            model_name="bucketdocument",
            name="bucket_document_kind",
        ),
        migrations.AlterField(
            model_name="bucketdocument",
            name="kind",
            field=models.TextField(
                choices=[
                    ("accelerate", "accelerate"),
                    ("acl", "acl"),
                    ("analytics", "analytics"),
                    ("audit", "audit"),
                    ("cell_role", "cell_role"),
                    ("conflict", "conflict"),
                    ("container_acl", "container_acl"),
                    ("container_metadata", "container_metadata"),
                    ("cors", "cors"),
                    ("encryption", "encryption"),
                    ("iceberg", "iceberg"),
                    ("intelligent_tiering", "intelligent_tiering"),
                    ("inventory", "inventory"),
                    ("lifecycle", "lifecycle"),
                    ("logging", "logging"),
                    ("metrics", "metrics"),
                    ("mfa_delete", "mfa_delete"),
                    ("notification", "notification"),
                    ("object_lock", "object_lock"),
                    ("ownership", "ownership"),
                    ("policy", "policy"),
                    ("public_access", "public_access"),
                    ("replication", "replication"),
                    ("request_payment", "request_payment"),
                    ("tagging", "tagging"),
                    ("version_retention", "version_retention"),
                    ("website", "website"),
                ]
            ),
        ),
        migrations.AddConstraint(
            model_name="bucketdocument",
            constraint=models.CheckConstraint(
                condition=models.Q(
                    (
                        "kind__in",
                        (
                            "accelerate",
                            "acl",
                            "analytics",
                            "audit",
                            "cell_role",
                            "conflict",
                            "container_acl",
                            "container_metadata",
                            "cors",
                            "encryption",
                            "iceberg",
                            "intelligent_tiering",
                            "inventory",
                            "lifecycle",
                            "logging",
                            "metrics",
                            "mfa_delete",
                            "notification",
                            "object_lock",
                            "ownership",
                            "policy",
                            "public_access",
                            "replication",
                            "request_payment",
                            "tagging",
                            "version_retention",
                            "website",
                        ),
                    )
                ),
                name="bucket_document_kind",
            ),
        ),
    ]
