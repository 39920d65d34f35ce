"""Directories and issuers, their mappings, and the people who come from them.

`objstore_features.identity` maintains these rows, and the users and groups that they refer to.
"""

from __future__ import annotations

from typing import Any

from django.db import models
from django.db.models.functions import Now

from objstore_core.base.errors import ValidationError
from objstore_core.base.names import new_id
from objstore_core.django_helpers.sealed_columns import sealed


class IdentitySource(models.Model):
    """An LDAP directory or an OIDC issuer."""

    class Kind(models.TextChoices):
        LDAP = "ldap", "LDAP"
        OIDC = "oidc", "OpenID Connect"

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    name = models.TextField(unique=True)
    kind = models.TextField(choices=Kind.choices)
    enabled = models.BooleanField(default=True)
    # The tenant whose policies a claim may name, and whose admins may use `mc idp ldap`.
    tenant = models.ForeignKey("tenants.Tenant", models.SET_NULL, null=True, related_name="+")
    options = models.JSONField(default=dict)
    secret = sealed(models.BinaryField(editable=False), "identity-source:{}")
    created = models.DateTimeField(db_default=Now())

    class Meta:
        db_table = "identity_source"

    def __str__(self) -> str:
        return self.name


class IdentityMapping(models.Model):
    """Gives a source's group or user the tenant and policies of `group`, and a console role."""

    class Subject(models.TextChoices):
        GROUP = "group"
        USER = "user"

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    source = models.ForeignKey(IdentitySource, models.CASCADE, related_name="mappings")
    kind = models.TextField(choices=Subject.choices)
    subject = models.TextField(help_text="A normalized DN, or the value of a claim.")
    group = models.OneToOneField("tenants.IamGroup", models.CASCADE, related_name="mapping")
    role = models.TextField(help_text="A console role, or `none`.")
    # The present DN, by id, of each directory entry that has had the mapped DN.
    entries = models.JSONField(default=dict, db_default=models.Value({}, models.JSONField()))

    class Meta:
        db_table = "identity_mapping"

    def __str__(self) -> str:
        return self.subject


class ExternalAccount(models.Model):
    """A person, as the source last described them. Their console account has the same id."""

    class State(models.TextChoices):
        ACTIVE = "active"
        # These three end when their cause does, and the person's keys then work again.
        UNMAPPED = "unmapped"
        UNCONFIRMED = "unconfirmed"
        SOURCE_DISABLED = "source_disabled"
        # Deleted or disabled in the directory. Keys are disabled and tokens revoked.
        DEPARTED = "departed"

    id = models.UUIDField(primary_key=True, editable=False)
    source = models.ForeignKey(IdentitySource, models.CASCADE, related_name="accounts")
    external_id = models.TextField(db_index=True, help_text="It is never given to another person.")
    subject = models.TextField(db_index=True, help_text="The DN or the `sub` claim.")
    name = models.TextField()
    groups = models.JSONField(default=list)
    group_ids = models.JSONField(default=list, db_default=models.Value([], models.JSONField()))
    claimed_policies = models.JSONField(default=list)
    # The `jwt:` condition keys of the newest token.
    claims = models.JSONField(default=dict, db_default=models.Value({}, models.JSONField()))
    # An answer or token from before this time is outdated.
    as_of = models.DateTimeField()
    user = models.OneToOneField("tenants.AccountUser", models.CASCADE, related_name="external")
    state = models.TextField(choices=State.choices, default=State.ACTIVE)
    # False if an administrator suspended the user, which a log-in must not undo.
    owns_suspension = models.BooleanField(default=False)

    class Meta:
        db_table = "identity_account"

    def __str__(self) -> str:
        return self.name


class SyncStatus(models.Model):
    """The outcome of this cell's synchronizations of a source."""

    source = models.OneToOneField(
        IdentitySource, models.CASCADE, primary_key=True, related_name="sync", db_constraint=False
    )
    succeeded = models.DateTimeField(null=True)
    error = models.TextField(default="")

    class Meta:
        db_table = "identity_sync"
        verbose_name = "identity synchronization"

    def __str__(self) -> str:
        return str(self.source_id)


def require_local(entity: Any) -> None:
    """Refuse a change that a source would undo, or that would get around it."""
    if hasattr(entity, "mapping"):
        raise ValidationError(
            f"The group {entity.name} belongs to an identity mapping. Change the mapping instead."
        )
    if hasattr(entity, "external"):
        raise ValidationError(
            f"The user {entity.name} comes from the identity source {entity.external.source},"
            " and cannot be used as a local user. Mappings decide its policies and console role."
        )


def note_suspension(user: Any, *, suspended: bool) -> None:
    """Call it when an administrator suspends a user or lifts that."""
    inactive = ExternalAccount.objects.filter(user=user).exclude(state=ExternalAccount.State.ACTIVE)
    if suspended:
        inactive.filter(owns_suspension=True).update(owns_suspension=False)
    elif account := inactive.first():
        raise ValidationError(
            f"The account of {user.name} at the identity source {account.source} is"
            f" {account.get_state_display().lower()}. Correct that, and let the person log in."
        )
