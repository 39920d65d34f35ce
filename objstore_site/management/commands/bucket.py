"""`manage.py bucket create|delete|list|show|set`."""

from __future__ import annotations

from typing import Any

from django.core.management.base import CommandError
from django.db import transaction

from buckets import control
from buckets.management import protection
from buckets.models import FAST, STRICT, Bucket
from objstore_core.base.config import config
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.tenants import accounts, limits
from objstore_core.tenants.management import limit_options


class Command(NounCommand):
    help = "Create, delete and list buckets, and set their storage, encryption, lock and limits."

    def verbs(self) -> None:
        create = self.verb("create", self.create, "Create a bucket.")
        create.add_argument("name", metavar="NAME", help="The bucket's name.")
        create.add_argument("--tenant", metavar="NAME", help="Owner (default: the first tenant).")
        create.add_argument(
            "--storage-policy",
            metavar="POLICY",
            help="How data is stored: ec-K-M or rep-N, as in ec-6-3 or rep-3.",
        )
        create.add_argument(
            "--ack",
            choices=(FAST, STRICT),
            help="Acknowledge small objects when two copies are durable (fast), or all three.",
        )
        protection.add_options(create)
        limit_options.add_options(create)
        delete = self.verb("delete", self.delete, "Delete an empty bucket.")
        delete.add_argument("name", metavar="NAME", help="The bucket's name.")
        listed = self.verb("list", self.list, "List all buckets, or a tenant's.")
        listed.add_argument("--tenant", metavar="NAME", help="Only those of this tenant.")
        self.verb("show", self.show, "Show one bucket.").add_argument(
            "name", metavar="NAME", help="The bucket's name."
        )
        setting = self.verb(
            "set", self.set, "Set limits, or the storage, encryption or retention of new writes."
        )
        setting.add_argument("name", metavar="NAME", help="The bucket's name.")
        setting.add_argument(
            "--storage-policy",
            metavar="POLICY",
            help="ec-K-M or rep-N, as in ec-6-3 or rep-3; default follows the store's default.",
        )
        setting.add_argument(
            "--ack",
            choices=(FAST, STRICT),
            help="Small objects are acknowledged when two copies are durable, or all three.",
        )
        protection.add_options(setting)
        limit_options.add_options(setting)

    @transaction.atomic
    def create(self, options: Options) -> Answer:
        created = control.create(
            accounts.find_tenant(options["tenant"] or config().cluster.tenant).id,
            options["name"],
            region=config().s3.region,
            storage_policy=options["storage_policy"],
            ack=options["ack"],
            actor=ACTOR,
        )
        protection.apply(options["name"], options)
        control.set_limits(created.id, limit_options.changes(options), actor=ACTOR)
        return _details(options["name"])

    def delete(self, options: Options) -> Answer:
        control.delete(_find(options["name"]).id, actor=ACTOR)
        return {"name": options["name"], "deleted": True}

    def list(self, options: Options) -> Answer:
        buckets = Bucket.objects.select_related("tenant").order_by("name")
        if options["tenant"]:
            buckets = buckets.filter(tenant=accounts.find_tenant(options["tenant"]))
        return [_line(bucket) for bucket in buckets.iterator()]

    def show(self, options: Options) -> Answer:
        bucket = _find(options["name"])
        documents = {one.kind: one.body for one in bucket.documents.order_by("kind")}
        return {
            **_details(bucket.name),
            "documents": documents if options["json"] else list(documents),
        }

    @transaction.atomic
    def set(self, options: Options) -> Answer:
        given = {name: options[name] for name in ("storage_policy", "ack") if options[name]}
        new_limits = limit_options.changes(options)
        if not self.has_settings(options):
            raise CommandError("Specify --storage-policy, --ack or another setting.")
        bucket = _find(options["name"])
        if given:
            control.set_durability(bucket.id, **given, actor=ACTOR)
        protection.apply(bucket.name, options)
        control.set_limits(bucket.id, new_limits, actor=ACTOR)
        return _details(bucket.name)

    def has_settings(self, options: Options) -> bool:
        names = ("storage_policy", "ack", *protection.OPTIONS)
        return any(options[name] for name in names) or bool(limit_options.changes(options))


def _details(name: str) -> dict[str, Any]:
    bucket = _find(name)
    follows = {"follows_default": bool(bucket.follows_default)}
    return _line(bucket) | follows | protection.describe(name) | limits.describe(bucket)


def _find(name: str) -> Bucket:
    bucket = Bucket.objects.select_related("tenant").filter(name=name).first()
    if bucket is None:
        raise CommandError(f"There is no bucket {name}.")
    return bucket


def _line(bucket: Bucket) -> dict[str, Any]:
    return {
        "name": bucket.name,
        "tenant": bucket.tenant.name,
        "region": bucket.region,
        "versioning": bucket.versioning or "never enabled",
        "storage_policy": bucket.storage_policy,
        "ack": bucket.ack,
        "created": bucket.created,
    }
