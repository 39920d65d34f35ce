"""The IAM user, memberships and console account that stand for a person.

Requests are authorized from these ordinary rows, so they never wait for a source. Nothing is
written unless it differs.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from itertools import chain, count
from uuid import UUID, uuid5

from django.contrib.auth.models import User
from django.db.models import Q

from objstore_core.tenants import audit, credentials, tokens
from objstore_core.tenants.iam import entities
from objstore_core.tenants.iam.actors import lock_tenant
from objstore_core.tenants.iam.external import ExternalAccount
from objstore_core.tenants.iam.models import IamSession, Membership
from objstore_core.tenants.models import AccountUser, ConsoleAccount, Role
from objstore_features.identity import ssh_keys
from objstore_features.identity.grants import NO_ROLE, ROLES, Grant

_MAX_STEM_LENGTH = 56


def record(account: ExternalAccount, action: str, **detail: object) -> None:
    """Add an audit entry for the user's tenant."""
    user = account.user
    subject = f"{user.tenant.account_id}/{user.name}"
    audit.record(_actor(account), f"identity.{action}", subject, tenant_id=user.tenant_id, **detail)


def assign_user(account: ExternalAccount, tenant_id: UUID) -> None:
    """Give the account its user in a tenant, which it may have had before."""
    lock_tenant(tenant_id)
    user_id = uuid5(account.id, str(tenant_id))
    taken = AccountUser.objects.filter(tenant_id=tenant_id)
    user = taken.filter(pk=user_id).first()
    if user is None:
        user = AccountUser.objects.create(
            id=user_id,
            tenant_id=tenant_id,
            name=_user_name(account, lambda name: taken.filter(name__iexact=name).exists()),
            policy={"Statement": []},
        )
    account.user = user
    record(account, "assign", person=account.subject)


def apply(account: ExternalAccount, grant: Grant) -> None:
    """Make the account's user have this grant. The caller saves the account."""
    lock_tenant(account.user.tenant_id)
    user, is_active = account.user, grant.tenant_id is not None
    user.refresh_from_db()
    if _set_groups(account, grant) | _set_policies(account, grant):
        # A role that the person assumed may have depended on the former rights.
        derived = Q(source_key__user=user) | Q(parent__user=user)
        IamSession.objects.filter(derived, role__isnull=False).delete()
    if is_active and account.owns_suspension:
        user.suspended = account.owns_suspension = False
        user.save(update_fields=["suspended"])
    elif not is_active and not user.suspended:
        user.suspended = account.owns_suspension = True
        user.save(update_fields=["suspended"])
    if not is_active:
        end_sessions(account)
    _set_console_role(account, grant.role)
    if is_active:
        revoke_tokens(account, above=grant.role)


def end_sessions(account: ExternalAccount) -> None:
    """Delete the person's temporary credentials."""
    IamSession.objects.filter(Q(user=account.user) | Q(source_key__user=account.user)).delete()


def disable_keys(account: ExternalAccount) -> None:
    """They stay disabled if the person returns."""
    for key in account.user.keys.filter(enabled=True):
        credentials.disable(key.id, _actor(account))
    for ssh_key in account.user.ssh_keys.filter(revoked=False):
        ssh_keys.revoke(_actor(account), ssh_key)


def revoke_tokens(account: ExternalAccount, above: str = NO_ROLE) -> None:
    """Revoke the person's API tokens that have a higher role."""
    higher = ROLES[ROLES.index(above) + 1 :]
    for token in account.user.tokens.filter(revoked=False, role__in=higher):
        tokens.revoke(token, _actor(account))


def _actor(account: ExternalAccount) -> str:
    return f"identity:{account.source}"


def _set_groups(account: ExternalAccount, grant: Grant) -> bool:
    user = account.user
    mapped = user.memberships.filter(group__mapping__isnull=False)
    present = set(mapped.values_list("group_id", flat=True))
    if present == set(grant.group_ids):
        return False
    mapped.exclude(group__in=grant.group_ids).delete()
    for group_id in set(grant.group_ids) - present:
        Membership.objects.create(user=user, group_id=group_id)
    entities.touch(AccountUser.objects.filter(pk=user.pk))
    record(account, "groups", groups=sorted(mapped.values_list("group__name", flat=True)))
    return True


def _set_policies(account: ExternalAccount, grant: Grant) -> bool:
    user = account.user
    if set(grant.policy_arns) == set(user.attached_policies):
        return False
    user.attached_policies = list(grant.policy_arns)
    user.save(update_fields=["attached_policies"])
    record(account, "policies", policies=user.attached_policies)
    return True


def _set_console_role(account: ExternalAccount, role: str) -> None:
    console = ConsoleAccount.objects.select_related("login").filter(pk=account.id).first()
    has_role = role != NO_ROLE
    if console is None:
        if has_role:
            ConsoleAccount.objects.create(
                id=account.id, login=_new_login(account), user=account.user, role=role
            )
            record(account, "role", role=role)
        return
    stored, login = role if has_role else Role.TENANT_USER, console.login
    if (console.role, console.user_id, login.is_active) == (stored, account.user_id, has_role):
        return
    ConsoleAccount.objects.filter(pk=console.pk).update(role=stored, user=account.user)
    if login.is_active != has_role:
        login.is_active = has_role
        login.set_unusable_password()  # a new random value, which ends its sessions
        login.save(update_fields=["is_active", "password"])
    record(account, "role", role=role)


def _new_login(account: ExternalAccount) -> User:
    """The colon is not allowed in the names of local log-ins."""
    name = f"{account.source}:{account.name[:100]}"
    login = User(
        username=_first_free([name], lambda one: User.objects.filter(username=one).exists())
    )
    login.set_unusable_password()
    login.save()
    return login


def _user_name(account: ExternalAccount, is_taken: Callable[[str], bool]) -> str:
    """People can often choose their name at an issuer, so only a directory's is used unchanged."""
    plain = re.sub(r"[^\w+=,.@-]", "_", account.name, flags=re.ASCII)[:_MAX_STEM_LENGTH]
    suffix = f"@{account.source}"
    qualified = plain[: _MAX_STEM_LENGTH - len(suffix)] + suffix
    is_exact = account.source.kind == "ldap" and plain == account.name
    return _first_free([plain, qualified] if is_exact else [qualified], is_taken)


def _first_free(names: list[str], is_taken: Callable[[str], bool]) -> str:
    numbered = (f"{names[-1]}-{number}" for number in count(2))
    return next(name for name in chain(names, numbered) if not is_taken(name))
