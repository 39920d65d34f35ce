"""Django's authentication backend for imported MinIO users, who log in with their secret key."""

from __future__ import annotations

import hmac
from typing import Any

from django.contrib.auth.backends import ModelBackend
from django.contrib.auth.models import User
from django.http import HttpRequest

from objstore_core.tenants import key_logins
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.models import AccessKey, ConsoleAccount


class KeyBackend(ModelBackend):
    """A session is valid only while its key could log in."""

    def authenticate(
        self,
        request: HttpRequest | None,
        username: str | None = None,
        password: str | None = None,
        **others: Any,
    ) -> User | None:
        if not (username and password and (username + password).isprintable()):
            return None
        if (found := _find(login__username=username)) is None:
            return None
        login, key = found
        secret = keyring().open(bytes(key.secret), key.id)
        return login if hmac.compare_digest(secret.encode(), password.encode()) else None

    def get_user(self, user_id: int) -> User | None:
        found = _find(login=user_id)
        return found[0] if found else None


def _find(**which: object) -> tuple[User, AccessKey] | None:
    active = ConsoleAccount.objects.filter(login__is_active=True, user__suspended=False)
    account = active.select_related("login", "user").filter(**which).first()
    if account and key_logins.is_key_login(account) and (key := key_logins.key_of(account)):
        return account.login, key
    return None
