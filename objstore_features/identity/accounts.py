"""Creating the accounts of people, and keeping them in line with their source and the mappings."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta
from uuid import UUID, uuid5

from django.contrib.auth.models import User
from django.db import transaction
from django.db.models import Q

from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, ExpiredTokenException, IDPCommunicationError
from objstore_core.django_helpers import statements
from objstore_core.tenants.iam import entities, principals
from objstore_core.tenants.iam.actors import lock_tenant
from objstore_core.tenants.iam.external import ExternalAccount, IdentitySource
from objstore_core.tenants.models import AccountUser
from objstore_features.identity import dn, grants, local_rows, renames
from objstore_features.identity.grants import Grant
from objstore_features.identity.people import Person

State = ExternalAccount.State


def lock() -> None:
    """Serialize changes of sources, mappings and accounts. Take it before any tenant's lock."""
    statements.one("SELECT pg_advisory_xact_lock(hashtextextended('identity', 0))")


def find(source: IdentitySource, person: Person) -> ExternalAccount | None:
    """A DN identifies a person only where the directory has given no id."""
    same = Q(external_id=person.external_id)
    if source.kind == "ldap":
        has_no_id = person.external_id == person.subject
        same |= Q(subject=person.subject) if has_no_id else Q(external_id=person.subject)
    return source.accounts.filter(same).order_by("-as_of").first()


def admit(source: IdentitySource, person: Person) -> ExternalAccount:
    """The account of an authenticated person. What they have lost is committed in any case."""
    with transaction.atomic():
        lock()
        current = IdentitySource.objects.filter(pk=source.pk, enabled=True).first()
        if current is None:
            raise AccessDenied("The identity source has been disabled.")
        if account := find(current, person):
            update(account, person)
        else:
            account = _create(current, person)
    if person.is_disabled or (account and account.state == State.DEPARTED):
        raise AccessDenied("The account is disabled in the directory.")
    if account is None or account.state == State.UNMAPPED:
        raise AccessDenied(
            f"Neither {person.subject} nor any of its groups ({grants.listed(person.groups)}) is"
            " mapped to a tenant. Ask an operator for a mapping."
        )
    if account.user.suspended or account.user.tenant.suspended:
        raise AccessDenied("The user or its tenant is suspended.")
    account.claims = person.claims  # a session has those of its own token, even an older one
    return account


def update(account: ExternalAccount, person: Person, *, force: bool = False) -> None:
    """Apply a source's answer, under the lock. `force` believes an empty list of groups."""
    is_oidc = account.source.kind == "oidc"
    rights = {"groups": list(person.groups), "claimed_policies": list(person.claimed_policies)}
    has_other_rights = any(getattr(account, name) != rights[name] for name in rights)
    if person.as_of < account.as_of <= clock.now():
        if is_oidc and has_other_rights:
            raise ExpiredTokenException("A newer token had other groups or policies. Log in again.")
        return reconcile(account)
    if person.is_disabled:
        return mark_departed(account)
    if not force:
        _require_visible(person, account.groups)
    if is_oidc and has_other_rights:
        # Credentials from a narrow token must not gain the rights of a wider one.
        local_rows.end_sessions(account)
    renames.note_person(account.source, person)
    before = _values(account)
    _copy(person, account)
    if account.state == State.DEPARTED or (_has_stale_groups(account) and not person.problems):
        account.state = State.UNMAPPED
    if is_oidc or _values(account) != before:
        account.as_of = person.as_of
        account.save()
        # Cached callers hold the person's condition keys.
        lock_tenant(account.user.tenant_id)
        entities.touch(AccountUser.objects.filter(pk=account.user_id))
    return reconcile(account)


def mark_departed(account: ExternalAccount) -> None:
    """Revoke everything of a person who has left, under the lock."""
    if account.state != State.DEPARTED:
        account.state, account.as_of = State.DEPARTED, clock.now()
        account.save()
        local_rows.record(account, "state", state=account.state)
    reconcile(account)


def mark_unconfirmed(account: ExternalAccount) -> None:
    """Suspend a person until the directory shows all their groups again, under the lock."""
    if account.state not in (State.UNCONFIRMED, State.DEPARTED):
        account.state = State.UNCONFIRMED
        account.save()
        local_rows.record(account, "state", state=account.state)
    reconcile(account)


def reconcile_all(found: Iterable[ExternalAccount]) -> None:
    """`reconcile` for each."""
    for account in found:
        reconcile(account)


def reconcile(account: ExternalAccount) -> None:
    """Give the account what its recorded groups map to now, under the lock."""
    before, state, grant = _values(account), _obstacle(account), Grant()
    if state is None:
        grant = grants.resolve(account, account.user.tenant_id)
        if grant.tenant_id and grant.tenant_id != account.user.tenant_id:
            _move(account, grant.tenant_id)
        state = State.ACTIVE if grant.tenant_id else State.UNMAPPED
    local_rows.apply(account, grant)
    if state == State.DEPARTED:
        local_rows.disable_keys(account)
        local_rows.revoke_tokens(account)
    if state != account.state:
        account.state = state
        local_rows.record(account, "state", state=state)
    if _values(account) != before:
        account.save()


def delete(account: ExternalAccount) -> None:
    """Delete an account with its user and credentials, under the lock."""
    lock_tenant(account.user.tenant_id)
    local_rows.record(account, "delete")
    principals.forget(account.user)
    User.objects.filter(account=account.id).delete()
    account.user.delete()


def preview(source: IdentitySource, person: Person) -> Grant:
    """What the person would get by logging in. It changes nothing."""
    known, draft = find(source, person), ExternalAccount(source=source)
    _copy(person, draft)
    present_tenant = known.user.tenant_id if known else None
    return Grant() if person.is_disabled else grants.resolve(draft, present_tenant)


def _create(source: IdentitySource, person: Person) -> ExternalAccount | None:
    grant = preview(source, person)
    if grant.tenant_id is None:
        return None
    if person.empty_bases:
        seen = source.mappings.filter(kind="group").values_list("entries", flat=True)
        _require_visible(person, [name for entries in seen for name in entries.values()])
    renames.note_person(source, person)
    # Two histories of the database that both saw this first log-in then agree on the ids.
    account_id = uuid5(source.id, person.external_id)
    while ExternalAccount.objects.filter(pk=account_id).exists():
        account_id = uuid5(account_id, person.external_id)
    account = ExternalAccount(id=account_id, source=source, as_of=person.as_of)
    _copy(person, account)
    local_rows.assign_user(account, grant.tenant_id)
    local_rows.apply(account, grant)
    account.save(force_insert=True)
    return account


def _require_visible(person: Person, known_groups: list[str]) -> None:
    for base in person.empty_bases:
        if any(dn.is_within(group, base) for group in known_groups):
            raise IDPCommunicationError(f"The directory shows no group at all in {base}.")


def _move(account: ExternalAccount, tenant_id: UUID) -> None:
    """The user in the former tenant stays suspended. An administrator's suspension moves along."""
    local_rows.apply(account, Grant())
    local_rows.disable_keys(account)
    local_rows.revoke_tokens(account)
    local_rows.assign_user(account, tenant_id)
    account.user.suspended = True
    account.user.save(update_fields=["suspended"])


def _has_stale_groups(account: ExternalAccount) -> bool:
    return account.source.kind == "ldap" and account.state == State.UNCONFIRMED


def _obstacle(account: ExternalAccount) -> str | None:
    days = account.source.options.get("confirm_days")
    if account.state == State.DEPARTED or _has_stale_groups(account):
        return account.state
    if not account.source.enabled:
        return State.SOURCE_DISABLED
    if days and clock.now() - account.as_of > timedelta(days=days):
        return State.UNCONFIRMED
    return None


def _copy(person: Person, account: ExternalAccount) -> None:
    account.external_id, account.subject = person.external_id, person.subject
    account.name, account.groups = person.name, list(person.groups)
    account.group_ids = sorted(person.group_ids)
    account.claimed_policies = list(person.claimed_policies)
    account.claims = person.claims


def _values(account: ExternalAccount) -> list[object]:
    return [getattr(account, field.attname) for field in ExternalAccount._meta.fields]
