"""Console accounts: a user name and password that act as a tenant's user."""

from __future__ import annotations

from uuid import UUID

from django.contrib.auth.models import User
from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError as InvalidValue
from django.db import IntegrityError, transaction

from objstore_core.base.errors import (
    AccessDenied,
    EntityAlreadyExists,
    ValidationError,
)
from objstore_core.tenants import audit, key_logins
from objstore_core.tenants.administration import denials
from objstore_core.tenants.iam import external, linked_logins
from objstore_core.tenants.models import ConsoleAccount, Role
from objstore_core.tenants.roles import Identity


def create(
    by: Identity,
    tenant: str | None,
    *,
    username: str,
    password: str | None = None,
    oidc_subject: str = "",
    user: str,
    role: str = Role.TENANT_USER,
) -> ConsoleAccount:
    _require_grantable(by, role)
    linked = by.find_user(tenant, user)
    denials.require_new_credential(by, linked, "CreateLoginProfile")
    external.require_local(linked)
    login = User(username=User.normalize_username(username))
    try:
        login.clean_fields(exclude=["password"])
    except InvalidValue as error:
        raise ValidationError(" ".join(error.messages), field="username") from None
    if password is not None:
        _set_password(login, password)
    elif oidc_subject:
        login.set_unusable_password()
    else:
        raise ValidationError("Give a password or an OIDC subject.", field="password")
    with transaction.atomic():
        try:
            login.save()
        except IntegrityError:
            raise EntityAlreadyExists("This user name is taken.", field="username") from None
        audit.record(
            by.actor,
            "console_account.create",
            str(login),
            tenant_id=linked.tenant_id,
            user=str(linked),
            role=role,
        )
        account = ConsoleAccount.objects.create(login=login, user=linked, role=role)
        if oidc_subject:
            linked_logins.link(account, oidc_subject, by.actor)
    return account


def update(
    by: Identity,
    account_id: UUID,
    *,
    role: str | None = None,
    password: str | None = None,
    oidc_subject: str | None = None,
) -> ConsoleAccount:
    """A new password ends the account's sessions."""
    account = by.console_accounts().get(pk=account_id)
    _require_grantable(by, role or account.role)
    denials.require(by, account.user, "UpdateLoginProfile")
    external.require_local(account.user)
    if password is not None or oidc_subject not in (None, "", account.oidc_subject):
        denials.require_new_credential(by, account.user, "UpdateLoginProfile")
    if password is None and role not in (None, account.role) and key_logins.is_key_login(account):
        raise ValidationError(
            "This account's role follows its user's policies. To set one, also set a password.",
            field="role",
        )
    login = account.login
    if password is not None:
        if login.is_staff or login.is_superuser:
            raise AccessDenied("Change the password of a Django admin user in the Django admin.")
        _set_password(login, password)
    with transaction.atomic():
        if oidc_subject is not None and oidc_subject != account.oidc_subject:
            if oidc_subject and (login.is_staff or login.is_superuser):
                raise AccessDenied(
                    "Link a Django admin user with `objstore oidc link USERNAME SUBJECT`."
                )
            linked_logins.link(account, oidc_subject, by.actor)
        if password is not None:
            login.save(update_fields=["password"])
            audit.record(
                by.actor, "console_account.password", str(login), tenant_id=account.user.tenant_id
            )
        if role is not None:
            account.role = role
            account.save(update_fields=["role"])
            audit.record(
                by.actor,
                "console_account.change",
                str(login),
                tenant_id=account.user.tenant_id,
                role=role,
            )
    return account


@transaction.atomic
def delete(by: Identity, account_id: UUID) -> None:
    """A user of the Django admin keeps the log-in and loses only the link."""
    by.require(Role.TENANT_ADMIN)
    account = by.console_accounts().get(pk=account_id)
    denials.require(by, account.user, "DeleteLoginProfile")
    login = account.login
    (account if login.is_staff or login.is_superuser else login).delete()
    audit.record(by.actor, "console_account.delete", str(login), tenant_id=account.user.tenant_id)


def _require_grantable(by: Identity, role: str) -> None:
    by.require(Role.TENANT_ADMIN)
    by.require(role)
    if by.limit_expiry(None):
        raise AccessDenied("Console accounts do not expire, so this needs a token that does not.")


def _set_password(login: User, password: str) -> None:
    try:
        validate_password(password, login)
    except InvalidValue as error:
        raise ValidationError(" ".join(error.messages), field="password") from None
    login.set_password(password)
