"""Tenants, their users and access keys, and the audit trail.

Not here: making them (accounts, credentials), judging them (access), opening secrets (keyring).

Promise: any change of a configuration row raises its `revision` and leaves a `change` row, whoever
makes it: triggers do both (sql/tenants.sql).
"""

from datetime import datetime

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now
from django_otp.models import Device

from objstore_core.base.names import new_id
from objstore_core.django_helpers.sealed_columns import sealed
from objstore_core.tenants.iam import external  # noqa: F401  registers its models
from objstore_core.tenants.iam.models import PolicyHolder, iam_arn


class Tenant(models.Model):
    """An S3 account. Buckets, users and keys belong to it."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    account_id = models.TextField(unique=True, help_text="Twelve digits.")
    canonical_id = models.TextField(unique=True, help_text="64 hexadecimal digits.")
    name = models.TextField(unique=True)
    display_name = models.TextField()
    email = models.TextField(unique=True, null=True, blank=True)
    suspended = models.BooleanField(default=False)
    drive_group = models.TextField(blank=True, default="", db_default="")
    quota_bytes = models.BigIntegerField(null=True, blank=True)
    quota_objects = models.BigIntegerField(null=True, blank=True)
    rate_limit = models.IntegerField(null=True, blank=True, help_text="Requests per second.")
    revision = models.BigIntegerField(default=0, editable=False)
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "tenant"
        constraints = [
            models.CheckConstraint(
                condition=Q(account_id__regex=r"^[0-9]{12}$"), name="tenant_account_id"
            ),
            models.CheckConstraint(
                condition=Q(canonical_id__regex=r"^[0-9a-f]{64}$"), name="tenant_canonical_id"
            ),
            models.CheckConstraint(condition=~Q(name=""), name="tenant_name"),
            models.CheckConstraint(
                condition=Q(quota_bytes__isnull=True) | Q(quota_bytes__gte=0),
                name="tenant_quota_bytes",
            ),
            models.CheckConstraint(
                condition=Q(quota_objects__isnull=True) | Q(quota_objects__gte=0),
                name="tenant_quota_objects",
            ),
            models.CheckConstraint(condition=Q(rate_limit__gte=1), name="tenant_rate_limit"),
        ]

    def __str__(self) -> str:
        return self.name


class AccountUser(PolicyHolder):
    """A user of a tenant; what it may do is an IAM policy document."""

    KIND = "user"

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    tenant = models.ForeignKey(Tenant, on_delete=models.PROTECT, related_name="users")
    name = models.TextField()
    is_root = models.BooleanField(default=False)
    policy = models.JSONField(help_text="An IAM policy document.")
    tags = models.JSONField(default=dict, db_default={}, editable=False)
    suspended = models.BooleanField(default=False)
    revision = models.BigIntegerField(default=0, editable=False)
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "account_user"
        verbose_name = "user"
        constraints = [
            models.UniqueConstraint(fields=["tenant", "name"], name="account_user_name"),
            models.UniqueConstraint(
                fields=["tenant"], condition=Q(is_root=True), name="account_user_one_root"
            ),
            models.CheckConstraint(condition=~Q(name=""), name="account_user_named"),
        ]

    def __str__(self) -> str:
        return f"{self.tenant}/{self.name}"

    @property
    def arn(self) -> str:
        resource = "root" if self.is_root else f"user{self.path}{self.name}"
        return iam_arn(self.tenant.account_id, resource)


class AccessKey(models.Model):
    """A key a user signs with. The secret is sealed under the master key."""

    id = models.TextField(primary_key=True, help_text="The access key id.")
    user = models.ForeignKey(AccountUser, on_delete=models.CASCADE, related_name="keys")
    name = models.TextField(blank=True, default="", db_default="", help_text="What it is for.")
    secret = sealed(models.BinaryField(editable=False), "access-key:{}")
    enabled = models.BooleanField(default=True)
    rate_limit = models.IntegerField(null=True, blank=True, help_text="Requests per second.")
    expires_at = models.DateTimeField(null=True, blank=True)
    revision = models.BigIntegerField(default=0, editable=False)
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "access_key"
        constraints = [
            # The prefixes are those of other credentials (`principal.py`).
            models.CheckConstraint(
                condition=Q(
                    id__regex=r"^(?!(console|role|session|system|token|user):)[^,\x01-\x1f]{3,128}$"
                ),
                name="access_key_id",
            ),
            models.CheckConstraint(condition=Q(rate_limit__gte=1), name="access_key_rate_limit"),
        ]

    def __str__(self) -> str:
        return self.id

    @property
    def display_name(self) -> str:
        """The name that `mc` has given it as a service account, or else its own."""
        account = getattr(self, "service_account", None)
        return (account and account.name) or self.name

    @property
    def last_used(self) -> datetime | None:
        """None if no use is recorded in this database."""
        use = getattr(self, "use", None)
        return use.at if use else None


class KeyUse(models.Model):
    """When a key last authenticated a request, to the minute.

    It is apart from the key, because an update of that row is journaled and invalidates caches.
    """

    key = models.OneToOneField(
        AccessKey, models.CASCADE, primary_key=True, related_name="use", db_constraint=False
    )
    at = models.DateTimeField()

    class Meta:
        db_table = "access_key_use"

    def __str__(self) -> str:
        return self.key_id


class Role(models.TextChoices):
    """What a token or a console user may manage. Policies and ACLs decide about data."""

    OPERATOR = "operator"
    TENANT_ADMIN = "tenant_admin"
    TENANT_USER = "tenant_user"


class ApiToken(models.Model):
    """A bearer token. Only its SHA-256 digest is stored."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    name = models.TextField()
    digest = models.TextField(unique=True, editable=False)
    user = models.ForeignKey(AccountUser, on_delete=models.CASCADE, related_name="tokens")
    role = models.TextField(choices=Role.choices)
    scopes = models.JSONField(help_text="Some of read, write, delete and admin.")
    buckets = models.JSONField(default=list, blank=True, help_text="Bucket names; empty for all.")
    revoked = models.BooleanField(default=False)
    expires_at = models.DateTimeField(null=True, blank=True)
    revision = models.BigIntegerField(default=0, editable=False)
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "api_token"
        verbose_name = "API token"
        constraints = [
            models.CheckConstraint(condition=Q(role__in=Role.values), name="api_token_role")
        ]

    def __str__(self) -> str:
        return self.name


class SshKey(models.Model):
    """A public key with which a user logs in to SFTP."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    # Without a constraint, so that an earlier release can still delete the user.
    user = models.ForeignKey(
        AccountUser, models.CASCADE, related_name="ssh_keys", db_constraint=False
    )
    name = models.TextField()
    public_key = models.TextField()
    fingerprint = models.TextField()
    root = models.TextField(blank=True, help_text="The bucket and folder that it is confined to.")
    revoked = models.BooleanField(default=False)
    expires_at = models.DateTimeField(null=True, blank=True)
    revision = models.BigIntegerField(default=0, db_default=0, editable=False)
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "ssh_key"
        verbose_name = "SSH key"
        constraints = [
            models.UniqueConstraint(
                fields=["fingerprint", "user"], condition=Q(revoked=False), name="ssh_key_once"
            ),
            models.UniqueConstraint(
                fields=["user", "name"], condition=Q(revoked=False), name="ssh_key_name"
            ),
        ]

    def __str__(self) -> str:
        return self.name

    @property
    def login(self) -> str:
        """The user name for an SFTP client."""
        return f"{self.user.name}@{self.user.tenant.name}"


class SshHostKey(models.Model):
    """A private key of the SFTP server."""

    id = models.TextField(primary_key=True, help_text="The type of key.")
    secret = sealed(models.BinaryField(editable=False), "ssh-host-key:{}")
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "ssh_host_key"
        verbose_name = "SSH host key"

    def __str__(self) -> str:
        return self.id


class ConsoleAccount(models.Model):
    """Links a console log-in to a tenant's user. A superuser is an operator without one."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    login = models.OneToOneField("auth.User", on_delete=models.CASCADE, related_name="account")
    user = models.ForeignKey(AccountUser, on_delete=models.CASCADE, related_name="console_accounts")
    role = models.TextField(choices=Role.choices)
    # Who can log in to this account through OIDC; both are empty if nobody can.
    oidc_issuer = models.TextField("OIDC issuer", blank=True, default="", db_default="")
    oidc_subject = models.TextField("OIDC subject", blank=True, default="", db_default="")
    revision = models.BigIntegerField(default=0, editable=False)

    class Meta:
        db_table = "console_account"
        constraints = [
            models.CheckConstraint(condition=Q(role__in=Role.values), name="console_account_role"),
            models.UniqueConstraint(
                fields=["oidc_issuer", "oidc_subject"],
                condition=~Q(oidc_subject=""),
                name="console_account_oidc",
            ),
        ]

    def __str__(self) -> str:
        return f"{self.login} as {self.user}"


class SecondFactor(Device):
    """A console user's authenticator app; `objstore_core.tenants.second_factor` checks its
    codes.
    """

    user = models.OneToOneField("auth.User", on_delete=models.CASCADE)
    secret = sealed(models.BinaryField(editable=False), "second-factor:{}", named_by="user_id")
    recovery_digests = models.JSONField(editable=False)
    last_step = models.BigIntegerField(default=-1, help_text="Codes up to this one are used up.")

    class Meta:
        db_table = "second_factor"


class Audit(models.Model):
    """One management action: who did what to whom."""

    id = models.BigAutoField(primary_key=True)
    at = models.DateTimeField(db_default=Now())
    actor = models.TextField()
    action = models.TextField()
    subject = models.TextField()
    detail = models.JSONField(default=dict)
    # Not a foreign key: entries outlive their tenant.
    tenant_id = models.UUIDField(null=True, blank=True, help_text="Empty: for operators only.")

    class Meta:
        db_table = "audit"
        verbose_name = "audit entry"
        verbose_name_plural = "audit entries"
        indexes = [
            models.Index(fields=["at"], name="audit_at"),
            models.Index(fields=["subject", "at"], name="audit_subject"),
            models.Index(
                fields=["tenant_id", "id"],
                name="audit_tenant",
                condition=Q(tenant_id__isnull=False),
            ),
        ]

    def __str__(self) -> str:
        return f"{self.action} {self.subject}"
