"""Groups, roles, managed policies, OIDC providers and temporary credentials.

Policy documents are stored as text, because clients compare what they read with what they wrote.
Change these rows only through `objstore_core.tenants.iam`, which raises the revisions of the
affected callers.
"""

from __future__ import annotations

from typing import ClassVar

from django.db import models
from django.db.models import F, Q
from django.db.models.functions import Lower, Now

from objstore_core.base.names import new_id
from objstore_core.django_helpers.sealed_columns import sealed


def iam_arn(account_id: str, resource: str) -> str:
    return f"arn:aws:iam::{account_id}:{resource}"


class PolicyHolder(models.Model):
    """What users, groups and roles have in common."""

    KIND: ClassVar[str]

    path = models.TextField(default="/", db_default="/", editable=False)
    # Documents by policy name.
    inline_policies = models.JSONField(default=dict, db_default={}, editable=False)
    # The ARNs of managed policies; the built-in ones have no row to refer to.
    attached_policies = models.JSONField(default=list, db_default=[], editable=False)

    class Meta:
        abstract = True


class TenantEntity(models.Model):
    KIND: ClassVar[str]

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    tenant = models.ForeignKey("tenants.Tenant", on_delete=models.CASCADE, related_name="+")
    name = models.TextField()
    revision = models.BigIntegerField(default=0, editable=False)
    created = models.DateTimeField(db_default=Now())

    class Meta:
        abstract = True

    def __str__(self) -> str:
        return f"{self.tenant}/{self.name}"

    @property
    def arn(self) -> str:
        path = getattr(self, "path", "/")
        return iam_arn(self.tenant.account_id, f"{self.KIND}{path}{self.name}")


def _unique_name(table: str) -> models.UniqueConstraint:
    return models.UniqueConstraint(F("tenant"), Lower("name"), name=f"{table}_name")


class IamGroup(TenantEntity, PolicyHolder):
    """Its policies apply to each of its members."""

    KIND = "group"

    class Meta:
        db_table = "iam_group"
        verbose_name = "IAM group"
        constraints = [_unique_name(db_table)]


class Membership(models.Model):
    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    group = models.ForeignKey(IamGroup, on_delete=models.CASCADE, related_name="memberships")
    user = models.ForeignKey(
        "tenants.AccountUser", on_delete=models.CASCADE, related_name="memberships"
    )

    class Meta:
        db_table = "iam_membership"
        verbose_name = "IAM group membership"
        constraints = [models.UniqueConstraint(fields=["group", "user"], name="iam_member_once")]

    def __str__(self) -> str:
        return f"{self.user} in {self.group.name}"


class IamRole(TenantEntity, PolicyHolder):
    """Permissions for whomever its trust policy admits."""

    KIND = "role"

    trust_policy = models.TextField()
    description = models.TextField(blank=True, default="")
    max_session_s = models.IntegerField(default=3600)
    tags = models.JSONField(default=dict)

    class Meta:
        db_table = "iam_role"
        verbose_name = "IAM role"
        constraints = [_unique_name(db_table)]


class ManagedPolicy(TenantEntity):
    """A policy that can be attached to several users, groups and roles."""

    KIND = "policy"

    path = models.TextField(default="/")
    description = models.TextField(blank=True, default="")
    # {"v1": {"document": TEXT, "created": ISO 8601}, ...}. A version that was translated from a
    # MinIO policy has that policy's text as "source".
    versions = models.JSONField()
    default_version = models.TextField(default="v1")
    last_version = models.IntegerField(default=1, help_text="Version ids are not reused.")
    tags = models.JSONField(default=dict)

    class Meta:
        db_table = "iam_policy"
        verbose_name = "managed policy"
        verbose_name_plural = "managed policies"
        constraints = [
            _unique_name(db_table),
            models.CheckConstraint(
                condition=Q(versions__has_key=F("default_version")), name="iam_policy_default"
            ),
        ]

    @property
    def is_built_in(self) -> bool:
        return self.tenant_id is None

    @property
    def arn(self) -> str:
        return iam_arn("aws", f"policy/{self.name}") if self.is_built_in else super().arn

    @property
    def document(self) -> str:
        return str(self.versions[self.default_version]["document"])


class OidcProvider(TenantEntity):
    """An issuer whose tokens a tenant's roles can trust. `name` is its URL without the scheme."""

    KIND = "oidc-provider"

    url = models.TextField()
    client_ids = models.JSONField(default=list)
    thumbprints = models.JSONField(default=list, help_text="Stored for clients; not used.")
    tags = models.JSONField(default=dict)

    class Meta:
        db_table = "iam_oidc_provider"
        verbose_name = "OIDC provider"
        constraints = [_unique_name(db_table)]


class ServiceAccount(models.Model):
    """What an access key has besides its secret when it is one of MinIO's service accounts."""

    key = models.OneToOneField(
        "tenants.AccessKey",
        models.CASCADE,
        primary_key=True,
        related_name="service_account",
        db_constraint=False,
    )
    name = models.TextField(blank=True, default="")
    description = models.TextField(blank=True, default="")
    policy = models.TextField(
        blank=True, default="", help_text="The key can do only what this and its user allow."
    )
    policy_source = models.TextField(
        blank=True, default="", help_text="The MinIO policy that was translated."
    )
    revision = models.BigIntegerField(default=0, editable=False)

    class Meta:
        db_table = "iam_service_account"

    def __str__(self) -> str:
        return self.key_id


class IamSession(models.Model):
    """Temporary credentials. A row is never updated; revoking a session deletes it.

    The references have no database constraint, so that a session being issued cannot make a
    revocation fail. `session_credential` in SQL ignores a session that refers to a missing row.
    """

    id = models.TextField(primary_key=True, help_text="The access key id.")
    secret = sealed(models.BinaryField(editable=False), "access-key:session:{}")
    token_digest = models.TextField(editable=False)
    # For a role's session, the root of the role's tenant; its permissions are not used.
    user = models.ForeignKey(
        "tenants.AccountUser", models.CASCADE, related_name="sessions", db_constraint=False
    )
    role = models.ForeignKey(
        IamRole, models.CASCADE, related_name="sessions", null=True, db_constraint=False
    )
    name = models.TextField(blank=True)
    policy = models.TextField(blank=True)
    policy_arns = models.JSONField(default=list)
    # Where it came from: an access key or a provider's token, perhaps through another session.
    # With neither, it came from a log-in at an identity source.
    source_key = models.ForeignKey(
        "tenants.AccessKey", models.CASCADE, related_name="+", null=True, db_constraint=False
    )
    provider = models.ForeignKey(
        OidcProvider, models.CASCADE, related_name="sessions", null=True, db_constraint=False
    )
    parent = models.ForeignKey(
        "self", models.CASCADE, related_name="+", null=True, db_constraint=False
    )
    audience = models.TextField(blank=True)
    # Condition keys: the claims of the provider's token, session tags and the source identity.
    claims = models.JSONField(default=dict)
    # The session tags that the next session of a chain inherits.
    transitive_tags = models.JSONField(default=dict, db_default={})
    issued_to = models.TextField()
    created = models.DateTimeField()
    expires_at = models.DateTimeField(db_index=True)

    class Meta:
        db_table = "iam_session"
        verbose_name = "temporary session"
        constraints = [
            models.CheckConstraint(
                condition=Q(source_key__isnull=True) | Q(provider__isnull=True),
                name="iam_session_source",
            )
        ]

    def __str__(self) -> str:
        return self.id

    @property
    def arn(self) -> str:
        if self.role is None:
            return self.user.arn
        account_id = self.user.tenant.account_id
        return f"arn:aws:sts::{account_id}:assumed-role/{self.role.name}/{self.name}"
