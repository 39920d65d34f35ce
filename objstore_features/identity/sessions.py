"""What an admitted person gets: temporary credentials, or a console log-in."""

from __future__ import annotations

from datetime import timedelta

from django.contrib.auth.models import User
from django.db import transaction

from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied
from objstore_core.tenants.iam import limits, sessions
from objstore_core.tenants.iam.external import ExternalAccount
from objstore_features.identity import accounts


@transaction.atomic
def issue(
    account: ExternalAccount, duration_s: int | None, policy: str | None
) -> sessions.Credentials:
    """An issuer cannot be asked who has left, so its sessions last at most as long as a role's."""
    accounts.lock()
    unchanged = ExternalAccount.objects.filter(
        pk=account.pk,
        user=account.user,
        user__suspended=False,
        groups=account.groups,
        claimed_policies=account.claimed_policies,
    )
    if not unchanged.exists():
        raise AccessDenied("The account has just changed. Log in again.")
    limit = None
    if account.source.kind == "oidc":
        limit = clock.now() + timedelta(seconds=limits.ROLE_SESSION_MAX_S)
    person = f"{account.source}:{account.subject}"
    return sessions.issue_for_login(
        account.user_id, person, duration_s, policy, limit, account.claims
    )


def console_login(account: ExternalAccount) -> User:
    """The person's log-in, if a mapping gives them a console role."""
    login = User.objects.filter(account=account.id, is_active=True).first()
    if login is None:
        raise AccessDenied("Your groups give you access through S3, but no console role.")
    return login
