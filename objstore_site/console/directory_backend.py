"""Django's authentication backend for directory passwords. Local log-ins are tried before it."""

from __future__ import annotations

from importlib import import_module
from typing import Any

from django.contrib.auth.backends import ModelBackend
from django.contrib.auth.models import User
from django.http import HttpRequest

from objects import blocking
from objstore_core.base.errors import StoreError, WrongDirectoryPassword
from objstore_core.tenants.iam.external import IdentitySource
from objstore_site.console import peers


class DirectoryBackend(ModelBackend):
    """A reason that the person should see is left in `request.login_problem`.

    It is not raised, so that a wrong local password still counts towards the lock-out.
    """

    def authenticate(
        self,
        request: HttpRequest | None,
        username: str | None = None,
        password: str | None = None,
        **others: Any,
    ) -> User | None:
        source = IdentitySource.objects.filter(kind="ldap", enabled=True).first()
        if source is None or request is None or not (username and password):
            return None
        passwords = import_module("objstore_features.identity.passwords")
        sessions = import_module("objstore_features.identity.sessions")
        # Pages that ask for the password again pass the name of the log-in.
        known = source.accounts.filter(user__console_accounts__login__username=username).first()
        name = known.name if known else username.removeprefix(f"{source}:")
        try:
            account = blocking.call(passwords.log_in, name, password, peers.address(request) or "")
            login: User = sessions.console_login(account)
        except WrongDirectoryPassword:
            return None
        except StoreError as error:
            vars(request)["login_problem"] = error
            return None
        return login
