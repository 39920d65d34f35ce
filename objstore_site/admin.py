"""The console's own users and groups in Django admin.

Promise: only superusers change them. Whoever may set a password, or tick a permission, has all that
anybody has: with Django's own pages, who may change users can make themselves superusers.
"""

from __future__ import annotations

from typing import Any

from django.contrib import admin
from django.contrib.auth import admin as auth
from django.contrib.auth.models import Group, User
from django.db import transaction
from django.http import HttpRequest

from objstore_core.django_helpers.admin_base import StoreAdmin

admin.site.unregister([User, Group])


class _BySuperusers(StoreAdmin):
    """Others see the rows if they have the permission to view them."""

    def has_add_permission(self, request: HttpRequest) -> bool:
        return request.user.is_superuser

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return request.user.is_superuser

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return request.user.is_superuser


@admin.register(User)
class UserAdmin(_BySuperusers, auth.UserAdmin):  # type: ignore[type-arg]  # as its base
    """People who log in to the console."""

    # Who logs in while somebody edits it has not changed the page.
    readonly_fields = ("last_login", "date_joined")

    # A new password and its entry in the audit trail are one, as Django has it for other forms.
    user_change_password = transaction.atomic(auth.UserAdmin.user_change_password)


@admin.register(Group)
class GroupAdmin(_BySuperusers, auth.GroupAdmin):
    """Permissions that several people have."""
