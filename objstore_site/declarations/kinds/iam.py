"""Managed policies, users, groups and roles."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, ClassVar

from objstore_api.rest.resources import iam, users
from objstore_core.base.errors import NoSuchEntity
from objstore_core.tenants.iam import external, limits
from objstore_core.tenants.iam.built_in import BUILT_IN
from objstore_core.tenants.iam.entities import Entity
from objstore_core.tenants.iam.models import IamGroup, IamRole, ManagedPolicy
from objstore_core.tenants.models import AccountUser
from objstore_site.declarations.resource import Resource
from objstore_site.declarations.source import Json

_ATTACHED = "attached_policies"


class _Entity(Resource):
    """A file names attached policies, because an ARN holds an account id that it cannot know."""

    is_identity = True
    model: ClassVar[type[Entity]]
    route: ClassVar[str]

    @classmethod
    def names(cls, tenant: str) -> Iterable[str]:
        return cls.model.objects.filter(tenant__name=tenant).values_list("name", flat=True)

    @property
    def label(self) -> str:
        return f"{self.noun} {self.tenant}/{self.name}"

    def parse(self, given: Any) -> None:
        super().parse(given)
        for name in self.wanted.keys() & {_ATTACHED, "members"}:
            self.wanted[name] = sorted(set(self.wanted[name]))

    def read(self) -> Json | None:
        if (found := self._id()) is None:
            return None
        shown = self.context.api.call("GET", f"{self.route}/*", found)
        if shown.get(_ATTACHED):
            names = {arn: name for name, arn in self._policy_arns().items()}
            shown[_ATTACHED] = sorted(names.get(arn, arn) for arn in shown[_ATTACHED])
        fields = self.shape().fields
        return {name: value for name, value in shown.items() if name in fields}

    def write(self, current: Json | None) -> None:
        changes = self.differing(current)
        if _ATTACHED in changes:
            changes[_ATTACHED] = self._to_arns(changes[_ATTACHED])
        if changes.get("suspended") is False:
            self.withhold(changes, "suspended", "The user stays suspended.")
        if current is None:
            self._create(changes)
        elif changes:
            self.context.api.call("PATCH", f"{self.route}/*", self._id(), body=changes)

    def defaults(self) -> Json:
        return {"path": "/", "policy": {"Statement": []}, "max_session_s": limits.SESSION_DEFAULT_S}

    def export(self) -> Json:
        defaults = {"path": "/", "policy": {"Statement": []}}.items()
        return dict(item for item in super().export().items() if item not in defaults)

    def _create(self, fields: Json) -> None:
        body = {"tenant": self.tenant, "name": self.name, **fields}
        self.context.api.call("POST", self.route, body=body)

    def _id(self) -> object:
        rows = self.model.objects.filter(tenant__name=self.tenant, name=self.name)
        found = rows.first()
        external.require_local(found)
        return found and found.pk

    def _policy_arns(self) -> dict[str, str]:
        own = ManagedPolicy.objects.filter(tenant__name=self.tenant).select_related("tenant")
        return {policy.name: policy.arn for policy in (*BUILT_IN.values(), *own)}

    def _to_arns(self, names: list[str]) -> list[str]:
        arns = self._policy_arns()
        for name in names:
            if name not in arns and not name.startswith("arn:"):
                raise NoSuchEntity(f"There is no policy {name!r}.", field=_ATTACHED)
        return [arns.get(name, name) for name in names]


class PolicyEntry(iam.IamPolicyChangeSerializer):
    default_version: Any = None  # removes the field: a file gives the document itself


class Policy(_Entity):
    section, noun, shape = "policies", "policy", PolicyEntry
    model, route = ManagedPolicy, "iam/policies"


class User(_Entity):
    section, noun, shape = "users", "user", users.UserChangeSerializer
    model, route = AccountUser, "users"

    @classmethod
    def names(cls, tenant: str) -> Iterable[str]:
        rows = AccountUser.objects.filter(tenant__name=tenant, is_root=False, external=None)
        return rows.values_list("name", flat=True)

    def write(self, current: Json | None) -> None:
        if current is None:
            self._create({})
        super().write(current or self.read())


class Group(_Entity):
    section, noun, shape = "groups", "group", iam.IamGroupChangeSerializer
    model, route = IamGroup, "iam/groups"

    @classmethod
    def names(cls, tenant: str) -> Iterable[str]:
        return IamGroup.objects.filter(tenant__name=tenant, mapping=None).values_list(
            "name", flat=True
        )


class Role(_Entity):
    section, noun, shape = "roles", "role", iam.IamRoleChangeSerializer
    model, route = IamRole, "iam/roles"
