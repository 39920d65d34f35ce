"""What the commands for IAM users, groups, roles, policies and providers share."""

from __future__ import annotations

import json
from argparse import ArgumentParser, ArgumentTypeError
from typing import Any, ClassVar

from objstore_core.base.config import config
from objstore_core.base.errors import NoSuchEntity
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.tenants import accounts
from objstore_core.tenants.administration import iam
from objstore_core.tenants.iam import entities, permissions
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.iam.built_in import BUILT_IN
from objstore_core.tenants.iam.entities import Entity, Holder
from objstore_core.tenants.iam.models import ManagedPolicy

_MAX_FILE_BYTES = 1 << 20


def json_file(path: str) -> Any:
    """The type of an option that names a policy file, in UTF-8 or UTF-16."""
    try:
        with open(path, "rb") as file:
            return json.loads(file.read(_MAX_FILE_BYTES))
    except (OSError, ValueError, RecursionError) as error:
        raise ArgumentTypeError(f"cannot read JSON from {path}: {error}") from None


def _named_file(text: str) -> tuple[str, Any]:
    name, equals, path = text.partition("=")
    if not equals:
        raise ArgumentTypeError("expected NAME=FILE")
    return name, json_file(path)


def actor_of(options: Options) -> Actor:
    return Actor(accounts.find_tenant(options["tenant"] or config().cluster.tenant), ACTOR)


class IamCommand(NounCommand):
    """Subclasses add options in `describe_options`; `FIELDS` are those that are stored as given."""

    model: ClassVar[type[Entity]]
    FIELDS: ClassVar[tuple[str, ...]] = ("path",)
    NAMED_BY: ClassVar[str] = "name"

    def verbs(self) -> None:
        label = self.model._meta.verbose_name
        self.describe_options(self.named("create", self.create, f"Create the {label}."), True)
        self.scoped("list", self.list, f"List a tenant's {self.model._meta.verbose_name_plural}.")
        self.editing_verbs()
        self.named("delete", self.delete, f"Delete the {label}.")

    def editing_verbs(self) -> None:
        label = self.model._meta.verbose_name
        self.named("show", self.show, f"Describe the {label}.")
        self.describe_options(self.named("set", self.set, f"Change the {label}."), False)

    def scoped(self, name: str, does: Any, says: str) -> ArgumentParser:
        parser = self.verb(name, does, says)
        parser.add_argument("--tenant", help="Name or account id. Default: the first tenant.")
        return parser

    def named(self, name: str, does: Any, says: str) -> ArgumentParser:
        parser = self.scoped(name, does, says)
        parser.add_argument(
            "name", metavar="NAME", help=f"The {self.model._meta.verbose_name}'s {self.NAMED_BY}."
        )
        return parser

    def describe_options(self, parser: ArgumentParser, is_new: bool) -> None:
        """Those of a user, group or role."""
        parser.add_argument("--path", help="Part of its ARN, such as /teams/.")
        repeatable: dict[str, tuple[str, Any, str]] = {
            "--attach": ("POLICY", str, "Attach a managed policy, by name or ARN."),
            "--put-policy": ("NAME=FILE", _named_file, "Add or replace an inline policy."),
            "--detach": ("POLICY", str, "Detach a managed policy."),
            "--delete-policy": ("NAME", str, "Delete an inline policy."),
        }
        for flag, (metavar, kind, says) in [*repeatable.items()][: 2 if is_new else None]:
            parser.add_argument(flag, action="append", metavar=metavar, type=kind, help=says)

    def create(self, options: Options) -> Answer:
        @change
        def run(actor: Actor) -> Answer:
            entity = iam.create(actor, self.model, name=options["name"], **self.fields(options))
            return self.edit(actor, entity, options)

        return run(actor_of(options))

    def set(self, options: Options) -> Answer:
        @change
        def run(actor: Actor) -> Answer:
            entity = iam.update(actor, self.find(actor, options), **self.fields(options))
            return self.edit(actor, entity, options)

        return run(actor_of(options))

    def list(self, options: Options) -> Answer:
        found = entities.listing(actor_of(options), self.model).order_by("name")
        return [{"name": one.name, "arn": one.arn, "created": one.created} for one in found]

    def show(self, options: Options) -> Answer:
        return self.describe(self.find(actor_of(options), options))

    def delete(self, options: Options) -> Answer:
        actor = actor_of(options)
        iam.delete(actor, self.find(actor, options))
        return None

    def find(self, actor: Actor, options: Options) -> Entity:
        return entities.find(actor, self.model, options["name"], "Get")

    def fields(self, options: Options) -> dict[str, Any]:
        return {name: options[name] for name in self.FIELDS if options.get(name) is not None}

    def edit(self, actor: Actor, entity: Entity, options: Options) -> Answer:
        """Apply the options that add or remove something."""
        if isinstance(entity, Holder):
            target = (actor, type(entity), entity.name)
            for policy in options.get("detach") or ():
                permissions.detach(*target, _arn(actor, policy))
            for policy in options.get("attach") or ():
                permissions.attach(*target, _arn(actor, policy))
            for name in options.get("delete_policy") or ():
                permissions.delete_inline(*target, name)
            for name, document in options.get("put_policy") or ():
                permissions.put_inline(*target, name, json.dumps(document, ensure_ascii=False))
        entity.refresh_from_db()
        return self.describe(entity)

    def describe(self, entity: Any) -> dict[str, Any]:
        described = {"name": entity.name, "arn": entity.arn}
        if isinstance(entity, Holder):
            inline = {name: json.loads(text) for name, text in entity.inline_policies.items()}
            described |= {"attached_policies": entity.attached_policies, "inline_policies": inline}
        return described


def _arn(actor: Actor, policy: str) -> str:
    """A name means the tenant's policy of that name, or else the built-in one."""
    if policy.startswith("arn:"):
        return policy
    built_in = (one for one in BUILT_IN.values() if one.name.lower() == policy.lower())
    found = entities.lookup(actor.tenant, ManagedPolicy, policy) or next(built_in, None)
    if found is None:
        raise NoSuchEntity(f"There is no policy {policy!r}.")
    return found.arn
