"""Console log-ins of imported MinIO users, whose password is the secret of the key of their name.

Such an account has an id that is derived from its user's, and no password of its own. Once it is
given a password, it is an ordinary account.
"""

from __future__ import annotations

from uuid import UUID, uuid5

from django.contrib.auth.hashers import UNUSABLE_PASSWORD_PREFIX, make_password
from django.contrib.auth.models import User
from django.db import IntegrityError, transaction
from django.db.models import QuerySet

from objstore_core.base.errors import EntityAlreadyExists
from objstore_core.tenants import audit
from objstore_core.tenants.models import AccessKey, AccountUser, ConsoleAccount, Role

NAME_IS_TAKEN = "A console log-in of this name exists here, and was kept."


@transaction.atomic
def create(user: AccountUser, actor: str) -> None:
    """`EntityAlreadyExists` if a log-in has the user's name."""
    try:
        login = User.objects.create(username=user.name, password=make_password(None))
    except IntegrityError:
        raise EntityAlreadyExists(NAME_IS_TAKEN) from None
    role = Role.TENANT_USER
    ConsoleAccount.objects.create(id=_account_id(user.id), login=login, user=user, role=role)
    audit.record(
        actor,
        "console_account.create",
        user.name,
        tenant_id=user.tenant_id,
        user=str(user),
        role=role,
    )


def is_key_login(account: ConsoleAccount) -> bool:
    """Needs no query for an ordinary account."""
    return account.id == _account_id(account.user_id) and of_user(account.user).exists()


def of_user(user: AccountUser) -> QuerySet[User]:
    """At most one. Whoever may set the secret must not gain a role that was granted apart."""
    return User.objects.filter(
        account=_account_id(user.id),
        account__user=user,
        account__role=Role.TENANT_USER,
        password__startswith=UNUSABLE_PASSWORD_PREFIX,
        is_staff=False,
        is_superuser=False,
    )


def other_accounts(user: AccountUser) -> QuerySet[ConsoleAccount]:
    """The user's console accounts that do not depend on its key."""
    return user.console_accounts.exclude(login__in=of_user(user))


def key_of(account: ConsoleAccount) -> AccessKey | None:
    """None if the key is off, or has a limit that the console's new keys would not have."""
    keys = account.user.keys.filter(enabled=True, expires_at=None, service_account=None)
    return keys.filter(pk=account.login.username).first()


def end_sessions(user: AccountUser, key_id: str) -> None:
    """Call it when a key gets a secret. Django ties sessions to the random unusable password."""
    of_user(user).filter(username=key_id).update(password=make_password(None))


def _account_id(user_id: UUID) -> UUID:
    return uuid5(user_id, "key login")
