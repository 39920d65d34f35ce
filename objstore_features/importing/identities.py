"""Bringing MinIO's policies, groups, users and service accounts into a tenant.

Only what an import from the same remote created is changed, and only when the source has changed
it. Whatever cannot be carried leaves its users with fewer rights, never with more.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import astuple
from functools import partial

from django.contrib.auth.models import User as Login
from django.db import transaction

from objstore_core.base import clock
from objstore_core.base.errors import EntityAlreadyExists, NoSuchEntity, StoreError
from objstore_core.tenants import credentials, key_logins
from objstore_core.tenants.iam import entities, limits
from objstore_core.tenants.iam import policies as iam_policies
from objstore_core.tenants.iam.actors import Actor, lock_tenant
from objstore_core.tenants.iam.built_in import MINIO_BUILT_IN
from objstore_core.tenants.iam.models import IamGroup, ManagedPolicy, iam_arn
from objstore_core.tenants.minio import console, groups, names, policies, service_accounts, users
from objstore_core.tenants.minio.translation import translate
from objstore_core.tenants.models import AccessKey, AccountUser
from objstore_features.identity import accounts as external_accounts
from objstore_features.identity import minio as ldap
from objstore_features.identity.people import Person
from objstore_features.importing import ldap_identities
from objstore_features.importing.findings import IDENTITY, NOTE
from objstore_features.importing.iam_export import Export, Group, ServiceAccount, User
from objstore_features.importing.identity_records import (
    ACCOUNT,
    GROUP,
    LOGIN,
    MAPPING,
    POLICY,
    USER,
    Records,
)
from objstore_features.importing.settings import in_order
from objstore_features.replication.errors import reason_of
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.models import Import

_CLASH = "One of this name exists here, and did not come from this remote. It was kept."


class IdentityImporter:
    """Each identity has a transaction of its own, which a dry run rolls back."""

    def __init__(self, run: Import, export: Export, report: Report) -> None:
        self._export, self._report = export, report
        self._is_dry = run.mode == Import.Mode.DRY_RUN
        self._actor, self._remote = Actor(run.tenant, "import"), run.remote
        self._records = Records(run.remote, run.tenant)
        self._carried: dict[str, set[str]] = {
            one: set() for one in (POLICY, GROUP, USER, ACCOUNT, MAPPING)
        }
        # For each group, the restriction that its members would lack here.
        self._unsafe_groups: dict[str, str] = {}
        # A restriction that people from the directory would lack here.
        self._lost_for_ldap: str | None = None

    @property
    def counts(self) -> dict[str, int]:
        """How many of each kind are here, or would be."""
        shown = ("policies", "groups", "users", "service_accounts")
        counts = dict(zip(shown, map(len, self._carried.values()), strict=False))
        if self._export.ldap_mappings:
            counts["ldap_mappings"] = len(self._carried[MAPPING])
        return counts

    def steps(self) -> Iterator[None]:
        """Yields after each identity."""
        export, now = self._export, clock.now()
        accounts = {
            key: one
            for key, one in export.service_accounts.items()
            if one.expires_at is None or one.expires_at > now
        }
        memberships: dict[str, list[str]] = {}
        for name, group in sorted(export.groups.items()):
            for member in group.members:
                memberships.setdefault(member, []).append(name)
        yield from self._remove_all(ACCOUNT, accounts, service_accounts.remove)
        yield from self._remove_all(USER, export.users, users.remove)
        for name, text in export.policies.items():
            self._policy(name, text)
            yield
        for name, group in export.groups.items():
            self._group(name, group)
            yield
        for name, user in export.users.items():
            self._user(name, user, memberships.get(name, []))
            if name in self._carried[USER]:
                self._login(name, memberships.get(name, []))
            yield
        yield from self._mappings()
        for name, account in accounts.items():
            self._account(name, account)
            yield
        yield from self._remove_all(GROUP, export.groups, groups.remove)
        yield from self._remove_all(POLICY, export.policies, policies.remove)
        for name in export.external:
            self._add(
                IDENTITY,
                "identity",
                name,
                "An OpenID identity gets its account at its first log-in.",
            )

    def _policy(self, name: str, text: str) -> None:
        try:
            translation = translate(text)
        except StoreError as error:
            self._add(IDENTITY, POLICY, name, reason_of(error))
            return
        own = names.lookup(self._actor, ManagedPolicy, name)
        built_in = iam_policies.lookup(self._actor.tenant, iam_arn("aws", f"policy/{name}"))
        present = None if self._records.is_owned(POLICY, name) else own or built_in
        if present is not None and _is_same(present.document, translation.document):
            self._carried[POLICY].add(name)
            if present.is_built_in:
                return
        else:
            self._apply(POLICY, name, text, partial(self._put_policy, name, text, present))
        for finding in translation.findings:
            self._add(IDENTITY if finding.is_loss else NOTE, POLICY, name, str(finding))

    def _put_policy(self, name: str, text: str, replaced: ManagedPolicy | None) -> None:
        """A policy takes the place of a built-in one for all who hold that."""
        for kind, model in ((USER, AccountUser), (GROUP, IamGroup)) if replaced else ():
            assert replaced is not None
            holders = iam_policies.holders(self._actor.tenant, model, replaced.arn)
            if not all(self._records.is_owned(kind, holder.name) for holder in holders):
                raise EntityAlreadyExists("It differs from the built-in one, which is in use here.")
        policies.put(self._actor, name, text)

    def _group(self, name: str, group: Group) -> None:
        attached = self._available(POLICY, group.policies)

        def put() -> None:
            groups.add_members(self._actor, name, [])
            groups.set_status(self._actor, name, enabled=group.is_enabled)
            self._attach(IamGroup, name, attached)

        is_carried = self._apply(GROUP, name, [group.is_enabled, attached], put)
        lacking = [one for one in group.policies if not (is_carried and one in attached)]
        if not (is_carried or group.is_enabled):
            self._unsafe_groups[name] = f"its disabled group {name!r:.140}"
        elif lost := self._lost_deny(lacking):
            self._unsafe_groups[name] = lost

    def _user(self, name: str, user: User, member_of: list[str]) -> None:
        attached, joined = self._available(POLICY, user.policies), self._available(GROUP, member_of)
        lost = self._lost_deny(one for one in user.policies if one not in attached) or next(
            filter(None, map(self._unsafe_groups.get, member_of)), None
        )
        if lost:
            attached, joined = [], []
        is_enabled = user.is_enabled and not lost

        def put() -> None:
            users.put(self._actor, name, user.secret, enabled=is_enabled)
            self._attach(AccountUser, name, attached)
            self._join(name, joined)

        disable = partial(users.set_status, self._actor, name, enabled=False)
        state = [user.secret, is_enabled, attached, joined]
        if self._apply(USER, name, state, put, disable) and lost:
            self._add(
                IDENTITY, USER, name, f"It is disabled and has no rights, for lack of {lost}."
            )

    @transaction.atomic
    def _login(self, name: str, member_of: list[str]) -> None:
        """Let the user log in to the dashboard, unless it has an account already."""
        self._lock()
        user = names.lookup(self._actor, AccountUser, name)
        has_access = all(self._export.groups[one].is_enabled for one in member_of)
        if user and has_access and console.role_of(user) is None:
            self._add(NOTE, LOGIN, name, "It is refused while a Deny covers service accounts.")
        if self._records.is_owned(LOGIN, name) or (user and user.console_accounts.exists()):
            return
        if Login.objects.filter(username=name).exists():
            self._add(IDENTITY, LOGIN, name, key_logins.NAME_IS_TAKEN)
        elif user and not self._is_dry:
            key_logins.create(user, self._actor.name)
            self._records.save(LOGIN, name, None)

    def _mappings(self) -> Iterator[None]:
        """Those with a Deny come first. Anybody may be in such a group, so all depend on them."""
        wanted = self._export.ldap_mappings
        lacking = {one for held in wanted.values() for one in held} - self._carried[POLICY]
        self._lost_for_ldap = self._lost_deny(sorted(lacking))
        for name in sorted(wanted, key=lambda one: not self._lost_deny(wanted[one])):
            if not (self._lost_for_ldap or self._mapping(name)):
                self._lost_for_ldap = self._lost_deny(wanted[name])
            yield
        for name in wanted if self._lost_for_ldap else ():
            self._carried[MAPPING].discard(name)
            self._add(
                IDENTITY, MAPPING, name, f"It is withheld, for lack of {self._lost_for_ldap}."
            )
            if not self._is_dry and self._records.is_owned(MAPPING, name):
                self._disable(MAPPING, name, partial(ldap_identities.close, self._actor, name))
            yield
        yield from self._remove_all(MAPPING, wanted, ldap_identities.remove)

    def _mapping(self, name: str) -> bool:
        actor = self._actor
        attached = self._available(POLICY, sorted(self._export.ldap_mappings[name]))
        is_own = self._records.is_owned(MAPPING, name)
        if not is_own and ldap_identities.has_exactly(actor, name, attached):
            self._carried[MAPPING].add(name)
            return True
        refusal = ldap_identities.refusal(actor, name)

        def put() -> None:
            if refusal:
                raise refusal
            self._attach(IamGroup, ldap_identities.ensure(actor, name), attached)

        return self._apply(
            MAPPING, name, attached, put, partial(ldap_identities.close, actor, name)
        )

    def _parent_of(self, key: str, account: ServiceAccount) -> Callable[[], str | None]:
        """Asks the directory now. The result names the parent, or raises, in the transaction."""
        owner: Person | StoreError | None = None
        is_due = not self._records.is_unchanged(ACCOUNT, key, astuple(account))
        if is_due and key in self._export.ldap_keys:
            try:
                owner = ldap_identities.look_up(self._actor, account.parent)
            except StoreError as error:
                owner = error

        def name() -> str | None:
            if isinstance(owner, StoreError):
                raise owner
            if owner is not None:
                if self._lost_for_ldap:
                    raise NoSuchEntity(f"Its user may lack {self._lost_for_ldap}.")
                return None if self._is_dry else ldap.user_for_key(self._actor, owner)
            if account.is_external:
                raise NoSuchEntity("Those of OpenID identities are not imported.")
            if self._is_root(account.parent):
                return None
            if account.parent not in self._carried[USER]:
                raise NoSuchEntity(f"Its user {account.parent!r:.140} was not imported.")
            return None if self._is_dry else account.parent

        return name

    def _account(self, key: str, account: ServiceAccount) -> None:
        find_parent = self._parent_of(key, account)
        settings = service_accounts.Settings(
            secret=account.secret,
            policy=account.policy,
            name=account.name,
            description=account.description,
            enabled=account.is_enabled,
            expires_at=account.expires_at,
            never_expires=account.expires_at is None,
        )

        def put() -> None:
            parent = find_parent()
            if not account.secret:
                raise NoSuchEntity("The export does not have its secret.")
            if found := AccessKey.objects.filter(pk=key).select_related("user").first():
                if found.user.is_root if parent is None else found.user.name == parent:
                    service_accounts.update(self._actor, key, settings)
                    return
                service_accounts.remove(self._actor, key)
            service_accounts.create(self._actor, parent, key, settings)

        disable = partial(credentials.disable, key, self._actor.name)
        if self._apply(ACCOUNT, key, astuple(account), put, disable) and account.policy:
            for finding in translate(account.policy).findings:
                self._add(IDENTITY if finding.is_loss else NOTE, ACCOUNT, key, str(finding))

    def _is_root(self, parent: str) -> bool:
        """An export does not name MinIO's root. The remote's key or this tenant's root key may."""
        export, key = self._export, self._remote.access_key
        if parent in export.users or not limits.is_storable(parent):
            return False
        if (own := export.service_accounts.get(key)) is not None and not own.is_external:
            key = own.parent
        root_keys = AccessKey.objects.filter(user__tenant=self._actor.tenant, user__is_root=True)
        return parent == key or root_keys.filter(pk=parent).exists()

    def _apply(
        self,
        kind: str,
        name: str,
        state: object,
        put: Callable[[], None],
        disable: Callable[[], object] | None = None,
    ) -> bool:
        """Whether the identity is here as the source has it. One that is outdated is disabled."""
        records = self._records
        if records.is_unchanged(kind, name, state):
            if records.is_owned(kind, name):
                self._carried[kind].add(name)
                return True
            if disable is not None:
                self._add(NOTE, kind, name, "It was deleted here, and is not brought back.")
                return False
        try:
            with transaction.atomic():
                self._lock()
                if not name or not limits.is_storable(name):
                    raise NoSuchEntity("The name is not valid.")
                if records.exists_here(kind, name) and not records.is_owned(kind, name):
                    raise EntityAlreadyExists(_CLASH)
                put()
                if self._is_dry:
                    transaction.set_rollback(True)
                else:
                    records.save(kind, name, state)
        except StoreError as error:
            self._add(IDENTITY, kind, name, f"It was not imported. {reason_of(error)}")
            if disable is not None and not self._is_dry and records.is_owned(kind, name):
                self._disable(kind, name, disable)
            return False
        self._carried[kind].add(name)
        return True

    @transaction.atomic
    def _disable(self, kind: str, name: str, disable: Callable[[], object]) -> None:
        if not self._records.is_unchanged(kind, name, None):
            disable()
            self._records.save(kind, name, None)

    def _attach(self, model: type[AccountUser | IamGroup], name: str, wanted: list[str]) -> None:
        """Policies that were made and attached here stay attached."""
        limits.check_count("attached policies", len(wanted), limits.ATTACHED_POLICIES)
        if self._is_dry:
            return
        is_group = model is IamGroup
        unwanted = [
            one
            for one in names.of_policies(names.find(self._actor, model, name))
            if one not in wanted
            and (
                one in self._export.policies
                or one in MINIO_BUILT_IN
                or self._records.is_owned(POLICY, one)
            )
        ]
        if unwanted:
            policies.detach(self._actor, name, unwanted, is_group=is_group)
        if wanted:
            policies.attach(self._actor, name, wanted, is_group=is_group)

    def _join(self, name: str, wanted: list[str]) -> None:
        """The user stays in groups that were made here."""
        limits.check_count("groups of a user", len(wanted), limits.GROUPS_PER_USER)
        if self._is_dry:
            return
        user = names.find(self._actor, AccountUser, name)
        for group in entities.rows(self._actor.tenant, IamGroup).filter(memberships__user=user):
            if group.name not in wanted and self._records.is_owned(GROUP, group.name):
                groups.remove_members(self._actor, group.name, [name])
        for group_name in wanted:
            groups.add_members(self._actor, group_name, [name])

    def _remove_all(
        self, kind: str, kept: Iterable[str], remove: Callable[[Actor, str], None]
    ) -> Iterator[None]:
        """Delete what the source no longer has."""
        for name in sorted(set(self._records.names(kind)).difference(kept)):
            if self._is_dry:
                self._add(NOTE, kind, name, "The source no longer has it, so it would be deleted.")
                continue
            try:
                with transaction.atomic():
                    self._lock()
                    if self._records.is_owned(kind, name):
                        remove(self._actor, name)
                    self._records.forget(kind, name)
                    if kind == USER and name in self._records.names(LOGIN):
                        self._records.forget(LOGIN, name)
            except StoreError as error:
                reason = f"The source no longer has it, but it was kept. {reason_of(error)}"
                self._add(IDENTITY, kind, name, reason)
                if kind == USER:
                    self._disable(
                        kind, name, partial(users.set_status, self._actor, name, enabled=False)
                    )
            yield

    def _lock(self) -> None:
        external_accounts.lock()
        lock_tenant(self._actor.tenant.id)

    def _available(self, kind: str, wanted: Sequence[str]) -> list[str]:
        return [name for name in wanted if name in self._carried[kind]]

    def _lost_deny(self, lacking: Iterable[str]) -> str | None:
        """Describes the first of these policies that denies something."""
        for name in lacking:
            if '"deny"' in self._export.policies.get(name, "").lower():
                return f"a Deny of the policy {name!r:.140}"
        return None

    def _add(self, problem: str, kind: str, name: str, detail: str) -> None:
        self._report.add(problem, detail=f"{kind} {name!r:.140}: {detail}")


def _is_same(one: str, other: str) -> bool:
    return bool(in_order(json.loads(one)) == in_order(json.loads(other)))
