"""Who may manage what, for the REST API and the dashboard. Policies and ACLs decide about data."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from django.contrib.auth.models import User
from django.db.models import QuerySet

from objstore_core.base.config import config
from objstore_core.base.errors import AccessDenied, AccountProblem, NoSuchEntity
from objstore_core.tenants import accounts, key_logins
from objstore_core.tenants.minio import console
from objstore_core.tenants.models import (
    AccessKey,
    AccountUser,
    ApiToken,
    Audit,
    ConsoleAccount,
    Role,
    SshKey,
    Tenant,
)
from objstore_core.tenants.principal import console_credential, token_credential

_ASCENDING: Sequence[str] = (Role.TENANT_USER, Role.TENANT_ADMIN, Role.OPERATOR)


@dataclass(frozen=True)
class Identity:
    """An authenticated token or console log-in. Only a superuser can lack a `user`."""

    source: ApiToken | User
    role: str
    user: AccountUser | None
    # The condition keys of the request's connection, for
    # `objstore_core.tenants.administration.denials`.
    request_keys: Mapping[str, Sequence[str]] = field(default_factory=dict, compare=False)

    def __post_init__(self) -> None:
        # An operator must be able to lift the suspension of its own tenant.
        if self.user and (
            self.user.suspended or (self.user.tenant.suspended and not self.is_operator)
        ):
            raise AccountProblem("The user or its tenant is suspended.")

    @classmethod
    def of_token(cls, token: ApiToken) -> Identity:
        return cls(token, token.role, token.user)

    @classmethod
    def of_login(cls, login: User) -> Identity:
        account = ConsoleAccount.objects.select_related("user__tenant").filter(login=login).first()
        if login.is_superuser:
            return cls(login, Role.OPERATOR, account.user if account else None)
        if account is None:
            raise AccessDenied("This log-in is not linked to a tenant's user.")
        if key_logins.is_key_login(account):
            role = console.role_of(account.user) if key_logins.key_of(account) else None
            if role is None:
                raise AccessDenied("The user's access key or policies do not allow a log-in.")
            return cls(login, role, account.user)
        return cls(login, account.role, account.user)

    @property
    def token(self) -> ApiToken | None:
        return self.source if isinstance(self.source, ApiToken) else None

    @property
    def is_operator(self) -> bool:
        return self.role == Role.OPERATOR

    @property
    def actor(self) -> str:
        """Its name in the audit log and the change feed."""
        return f"token:{self.token.id}" if self.token else f"console:{self.source}"

    @property
    def roles(self) -> Sequence[str]:
        """Its own role and the lesser ones."""
        return _ASCENDING[: _ASCENDING.index(self.role) + 1]

    def acting_user(self, tenant: str | None = None) -> AccountUser:
        """Its own user. An operator acts as the root of the given tenant, or of its own."""
        if self.is_operator:
            own = self.user.tenant.name if self.user else config().cluster.tenant
            if self.user and self.user.is_root and tenant in (None, own):
                return self.user
            return accounts.find_user(tenant or own)
        assert self.user is not None
        if tenant not in (None, self.user.tenant.name, self.user.tenant.account_id):
            raise AccessDenied("Only an operator can act for another tenant.")
        return self.user

    def credential(self, tenant: str | None = None) -> str:
        """The credential id that `objects.access.authorization` takes."""
        user = self.acting_user(tenant)
        if isinstance(self.source, ApiToken):
            return token_credential(self.source.id, user.id)
        return console_credential(self.source.pk, user.id)

    def require(self, role: str, *, change: bool = True) -> None:
        """Raise unless it may change, or only read, what `role` manages."""
        if role not in self.roles:
            raise AccessDenied(f"This needs the role {role}.")
        if self.token is None:
            return
        if self.token.buckets:
            raise AccessDenied("A token that is limited to buckets cannot manage the store.")
        enough = ("admin",) if change else ("read", "admin")
        if not any(scope in self.token.scopes for scope in enough):
            raise AccessDenied(f"This needs a token with the scope {' or '.join(enough)}.")

    def limit_expiry(self, wanted: datetime | None) -> datetime | None:
        """When a credential that it creates expires: never later than it does itself."""
        own = self.token.expires_at if self.token else None
        return min(filter(None, (own, wanted)), default=None)

    def tenants(self) -> QuerySet[Tenant]:
        """The tenants that it can see. The methods below do the same for other models."""
        if self.is_operator:
            return Tenant.objects.all()
        return Tenant.objects.filter(pk=self.acting_user().tenant_id)

    def users(self) -> QuerySet[AccountUser]:
        users = AccountUser.objects.select_related("tenant").filter(tenant__in=self.tenants())
        return users.filter(pk=self.acting_user().pk) if self.role == Role.TENANT_USER else users

    def keys(self) -> QuerySet[AccessKey]:
        return AccessKey.objects.select_related("user__tenant").filter(user__in=self.users())

    def ssh_keys(self) -> QuerySet[SshKey]:
        return SshKey.objects.select_related("user__tenant").filter(user__in=self.users())

    def tokens(self) -> QuerySet[ApiToken]:
        tokens = ApiToken.objects.select_related("user__tenant")
        return tokens.filter(user__in=self.users(), role__in=self.roles)

    def console_accounts(self) -> QuerySet[ConsoleAccount]:
        found = ConsoleAccount.objects.select_related("login", "user__tenant")
        if not self.is_operator:
            # These can enter the Django admin, whatever their role says.
            found = found.filter(login__is_superuser=False, login__is_staff=False)
        return found.filter(user__in=self.users(), role__in=self.roles)

    def audit_entries(self) -> QuerySet[Audit]:
        self.require(Role.TENANT_ADMIN, change=False)
        if self.is_operator:
            return Audit.objects.all()
        return Audit.objects.filter(tenant_id=self.acting_user().tenant_id)

    def find_user(self, tenant: str | None, name: str | None) -> AccountUser:
        """A user that it can see; by default the one it acts as."""
        acting = self.acting_user(tenant)
        found = self.users().filter(tenant=acting.tenant, name=name or acting.name).first()
        if found is None:
            raise NoSuchEntity(f"{acting.tenant.name} has no user {name!r}.")
        return found
