"""The services of `mc idp ldap`. They act within the caller's tenant."""

from __future__ import annotations

from collections.abc import Sequence

from django.db.models import Q, QuerySet

from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.external import ExternalAccount, IdentitySource
from objstore_core.tenants.minio import names, policies, rights
from objstore_core.tenants.models import Role, Tenant
from objstore_features.identity import accounts, dn, mappings, sources
from objstore_features.identity.people import Person


def directory_of(tenant: Tenant) -> IdentitySource:
    """The directory, if the operator lets this tenant map its people."""
    source = sources.require_directory()
    if source.tenant_id != tenant.id:
        raise AccessDenied(
            "This tenant does not manage the directory's mappings. An operator allows it with"
            f" `objstore identity set {source} --tenant {tenant}`."
        )
    return source


def authorize(actor: Actor, action: str) -> IdentitySource:
    """The directory, if the actor may make a change that needs `admin:ACTION`."""
    rights.for_change(actor, action)
    rights.require(actor, action)
    return directory_of(actor.tenant)


def require_mappable(actor: Actor, source: IdentitySource, person: Person) -> None:
    """A user mapping would take a person from another tenant, also before their first log-in."""
    if accounts.preview(source, person).tenant_id not in (None, actor.tenant.id):
        raise AccessDenied(f"{person.subject} belongs to another tenant.")


def associate(
    actor: Actor, kind: str, subject: str, wanted: Sequence[str], *, is_attach: bool
) -> list[str]:
    """Attach or detach policies, in the caller's transaction. Returns those that changed."""
    source = authorize(actor, "UpdatePolicyAssociation")
    mapping = mappings.lookup(source, kind, subject)
    if mapping is not None and mapping.group.tenant_id != actor.tenant.id:
        raise AccessDenied(f"An operator has mapped {subject} to another tenant.")
    if is_attach:
        if mapping is None and kind == "user":
            _require_not_foreign(actor, source.accounts.filter(subject=subject).first())
        mapping = mapping or mappings.put(actor.name, source, kind, subject)
        return policies.attach(actor, mapping.group.name, wanted, is_group=True)
    if mapping is None:
        return []
    changed, group = (
        policies.detach(actor, mapping.group.name, wanted, is_group=True),
        mapping.group,
    )
    group.refresh_from_db()
    if not (group.attached_policies or group.inline_policies) and mapping.role == Role.TENANT_USER:
        mappings.remove(actor.name, mapping)
    return changed


def attachments(actor: Actor, people: Sequence[Person]) -> policies.Attachments:
    """Who has which policies, by DN, and the groups of these people."""
    rights.require(actor, "ListUserPolicies")
    found = policies.Attachments({}, {}, {})
    for mapping in mappings.listing().filter(source__kind="ldap", group__tenant=actor.tenant):
        held = found.users if mapping.kind == "user" else found.groups
        held[mapping.subject] = names.of_policies(mapping.group)
        found.memberships[mapping.subject] = []
    for person in people:
        found.users.setdefault(person.subject, [])
        found.memberships[person.subject] = list(person.groups)
    return found


def user_for_key(actor: Actor, person: Person) -> str:
    """The name of the person's user, which is created if they have never logged in."""
    account = accounts.admit(authorize(actor, "CreateServiceAccount"), person)
    _require_not_foreign(actor, account)
    return account.user.name


def is_caller(actor: Actor, name: str) -> bool:
    """Whether a name, DN or empty text means the caller, who must then be from the directory."""
    caller = actor.caller
    assert caller is not None
    if name and name != caller.key_id:
        return _accounts(actor, [name]).filter(user=caller.user_id).exists()
    if not _accounts(actor).filter(user=caller.user_id).exists():
        raise InvalidArgument("You are not an LDAP user. Name one.")
    return True


def subjects(actor: Actor, wanted: Sequence[str] = ()) -> dict[str, str]:
    """By user name, the DNs of the tenant's people, or of those with these names or DNs."""
    return dict(_accounts(actor, wanted).values_list("user__name", "subject"))


def _accounts(actor: Actor, wanted: Sequence[str] = ()) -> QuerySet[ExternalAccount]:
    found = ExternalAccount.objects.filter(source__kind="ldap", user__tenant=actor.tenant)
    spelled = [dn.normalize(one) if "=" in one else one.lower() for one in wanted]
    return found.filter(Q(name__in=spelled) | Q(subject__in=spelled)) if wanted else found


def _require_not_foreign(actor: Actor, account: ExternalAccount | None) -> None:
    if account and account.state == "active" and account.user.tenant_id != actor.tenant.id:
        raise AccessDenied(f"{account.subject} belongs to another tenant.")
