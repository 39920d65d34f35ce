"""Finding entities by MinIO's names, in which case matters."""

from __future__ import annotations

from objstore_core.base.errors import NoSuchEntity
from objstore_core.tenants.iam import entities
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.entities import E
from objstore_core.tenants.iam.models import iam_arn


def lookup(actor: Actor, model: type[E], name: str) -> E | None:
    """The tenant's entity with exactly this name."""
    entity = entities.lookup(actor.tenant, model, name)
    return entity if entity is not None and entity.name == name else None


def find(actor: Actor, model: type[E], name: str, *operations: str) -> E:
    """The entity, if the actor may call all of the IAM operations on it."""
    entity = lookup(actor, model, name)
    arn = entity.arn if entity else iam_arn(actor.tenant.account_id, f"{model.KIND}/{name}")
    for operation in operations:
        actor.require(operation, arn, entities.facts_of(entity))
    if entity is None:
        raise missing(model.KIND, name)
    return entity


def missing(kind: str, name: str) -> NoSuchEntity:
    """The error for an entity that does not exist. Its detail `Kind` selects MinIO's code."""
    return NoSuchEntity(f"There is no {kind} {name[:128]!r}.", kind=kind)


def of_policies(holder: entities.Holder) -> list[str]:
    """The names of the managed policies that are attached to a user or group."""
    return sorted(arn.rpartition("/")[2] for arn in holder.attached_policies)
