"""Tenants, users, keys and the audit trail in Django admin."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import orjson
from django import forms
from django.contrib import admin
from django.db.models import JSONField, QuerySet
from django.http import HttpRequest

from objstore_core.base.errors import StoreError
from objstore_core.django_helpers.admin_base import KeptAdmin, ReadOnlyAdmin, actor
from objstore_core.django_helpers.admin_lists import LongList
from objstore_core.tenants import accounts, second_factor, tokens
from objstore_core.tenants.iam.models import ServiceAccount
from objstore_core.tenants.models import (
    AccessKey,
    AccountUser,
    ApiToken,
    Audit,
    ConsoleAccount,
    SecondFactor,
    Tenant,
)
from objstore_core.tenants.policy.parser import validate_user_policy


class _TenantForm(forms.ModelForm):  # type: ignore[type-arg]  # Django's own is not generic
    def clean_email(self) -> str | None:
        email: str | None = self.cleaned_data["email"]
        with _refusals():
            if email:
                accounts.check_email(email)
        return email or None

    def clean_display_name(self) -> str:
        name: str = self.cleaned_data["display_name"]
        with _refusals():
            accounts.check_display_name(name)
        return name


class _Strict(json.JSONDecoder):
    """Refuses what the journal's readers could not read back."""

    def decode(self, s: str, *_: Any) -> Any:
        # They give up after 1,024 levels. A policy has five or six, a snapshot some around it.
        orjson.loads("[" * 900 + s + "]" * 900)
        return orjson.loads(s)


class _UserForm(forms.ModelForm):  # type: ignore[type-arg]  # Django's own is not generic
    def clean_policy(self) -> Any:
        policy = self.cleaned_data["policy"]
        with _refusals():
            validate_user_policy(policy)
        if "\\u0000" in json.dumps(policy):
            raise forms.ValidationError("The value contains a character that cannot be stored.")
        return policy


@contextmanager
def _refusals() -> Iterator[None]:
    """What the commands refuse is refused beside its field."""
    try:
        yield
    except StoreError as why:
        raise forms.ValidationError(why.message) from None


@admin.register(Tenant)
class TenantAdmin(KeptAdmin):
    """S3 accounts."""

    form = _TenantForm
    tenant_attribute = "id"

    list_display = ("name", "account_id", "email", "suspended", "created")
    list_filter = ("suspended", "created")
    search_fields = ("name", "account_id", "canonical_id", "email", "display_name")
    # `objstore_api.dashboard.admin_site` edits these through the service, which takes the buckets'
    # locks.
    exclude = ("quota_bytes", "quota_objects", "rate_limit")
    readonly_fields = (
        "id",
        "name",
        "account_id",
        "canonical_id",
        "drive_group",
        "revision",
        "created",
    )
    ordering = ("name",)


@admin.register(AccountUser)
class AccountUserAdmin(KeptAdmin):
    """Users of tenants and what they may do."""

    form = _UserForm
    tenant_attribute = "tenant_id"
    formfield_overrides = {JSONField: {"decoder": _Strict}}

    list_display = ("name", "tenant", "is_root", "suspended", "created")
    list_filter = ("is_root", "suspended")
    list_select_related = ("tenant",)
    search_fields = ("name", "tenant__name", "tenant__account_id")
    readonly_fields = (
        "id",
        "name",
        "tenant",
        "is_root",
        "arn",
        "attached_policies",
        "inline_policies",
        "tags",
        "revision",
        "created",
    )
    ordering = ("tenant__name", "name")


@admin.register(AccessKey)
class AccessKeyAdmin(KeptAdmin):
    """Access keys, never their secrets."""

    tenant_attribute = "user.tenant_id"
    list_display = ("id", "user", "enabled", "expires_at", "created")
    list_filter = ("enabled", "created")
    list_select_related = ("user__tenant",)
    search_fields = ("id", "user__name", "user__tenant__name")
    exclude = ("rate_limit",)
    readonly_fields = ("id", "user", "revision", "created")
    ordering = ("user__tenant__name", "user__name", "created")


@admin.register(ServiceAccount)
class ServiceAccountAdmin(ReadOnlyAdmin):
    """The names and policies of MinIO's service accounts. Deleting one would widen its key."""

    list_display = ("key_id", "name", "description")
    search_fields = ("key__id", "name")
    ordering = ("key_id",)


@admin.register(Audit)
class AuditAdmin(LongList):
    """Who did what."""

    list_display = ("at", "actor", "action", "subject")
    list_filter = ("at",)
    search_fields = ("actor", "subject", "action")
    ordering = ("-at", "-id")


@admin.register(ApiToken)
class ApiTokenAdmin(ReadOnlyAdmin):
    """Tokens of the REST API. Editing one could raise its role, so they can only be revoked."""

    list_display = ("name", "user", "role", "revoked", "expires_at", "created")
    list_filter = ("role", "revoked")
    list_select_related = ("user__tenant",)
    search_fields = ("name", "user__name", "user__tenant__name")
    ordering = ("-id",)
    actions = ("revoke",)

    def has_revoke_permission(self, request: HttpRequest) -> bool:
        return request.user.has_perm("tenants.change_apitoken")

    @admin.action(description="Revoke", permissions=["revoke"])
    def revoke(self, request: HttpRequest, chosen: QuerySet[ApiToken]) -> None:
        for token in chosen:
            tokens.revoke(token, actor(request))
        self.message_user(request, "The selected tokens are revoked.")


@admin.register(ConsoleAccount)
class ConsoleAccountAdmin(ReadOnlyAdmin):
    """Which tenant's user each console log-in acts as."""

    list_display = ("login", "user", "role")
    list_filter = ("role",)
    list_select_related = ("login", "user__tenant")
    search_fields = ("login__username", "user__name", "user__tenant__name")
    ordering = ("login__username",)


@admin.register(SecondFactor)
class SecondFactorAdmin(ReadOnlyAdmin):
    """Who uses two-factor authentication."""

    list_display = fields = ("user", "name")
    search_fields = ("user__username",)
    actions = ("reset",)

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        """Deleting a console user needs this too."""
        return request.user.is_superuser

    @admin.action(description="Reset", permissions=["delete"])
    def reset(self, request: HttpRequest, chosen: QuerySet[SecondFactor]) -> None:
        for device in chosen:
            second_factor.disable(device.user, actor(request))
        self.message_user(request, "These users can now log in with their password alone.")
