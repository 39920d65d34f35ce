"""`objstore bucket create|delete|list|show|set|move`."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.core.management.base import CommandError
from django.db import transaction

from buckets import control, directory
from buckets.configuration.iceberg import IcebergCatalog
from buckets.configuration.mfa_delete import MfaDelete
from buckets.management import protection
from buckets.models import FAST, STRICT, Bucket, NamespaceEntry
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.tenants import accounts, limits
from objstore_core.tenants.management import limit_options
from objstore_features.namespace import membership


class Command(NounCommand):
    help = "Create, delete, list and move buckets, and set their storage, protection and limits."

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
        setting.add_argument(
            "--mfa-delete",
            choices=("off",),
            type=str.lower,
            help="Turn off MFA Delete without a code, as after the loss of an authenticator.",
        )
        for parser in (create, setting):
            parser.add_argument(
                "--iceberg",
                choices=("on", "off"),
                type=str.lower,
                help="Serve the bucket as a warehouse of the Iceberg REST catalog.",
            )
        setting.add_argument(
            "--standby", metavar="CELL", help="Keep a copy in this cell of the namespace; or none."
        )
        setting.add_argument(
            "--ignore-ties",
            action="store_true",
            help="With --standby: accept that a failover interrupts its work with other buckets.",
        )
        move = self.verb("move", self.move, "Move a bucket to another cell, in the background.")
        move.add_argument("name", metavar="NAME", help="The bucket's name.")
        what = move.add_mutually_exclusive_group(required=True)
        what.add_argument("--to", metavar="CELL", help="The new home.")
        what.add_argument("--cancel", action="store_true", help="Stop a move before its switch.")
        move.add_argument(
            "--ignore-ties",
            action="store_true",
            help="Move it although it works with other buckets of its cell.",
        )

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
        _set_iceberg(created.id, options)
        control.set_limits(created.id, limit_options.changes(options), actor=ACTOR)
        return _details(options["name"])

    def delete(self, options: Options) -> Answer:
        control.delete(_find(options["name"]).id, actor=ACTOR)
        return {"name": options["name"], "deleted": True}

    def list(self, options: Options) -> Answer:
        """Other cells' buckets have only what the directory knows of them."""
        buckets = Bucket.objects.select_related("tenant").order_by("name")
        if options["tenant"]:
            buckets = buckets.filter(tenant=accounts.find_tenant(options["tenant"]))
        lines = [_line(bucket) for bucket in buckets.iterator()]
        if (here := membership.load()) is None:
            return lines
        own = {line["name"]: line for line in lines}
        entries = directory.listed().select_related("tenant").order_by("name")
        if options["tenant"]:
            entries = entries.filter(tenant=accounts.find_tenant(options["tenant"]))
        unknown = dict.fromkeys(("versioning", "storage_policy", "ack"))
        return [
            {"name": entry.name, "tenant": entry.tenant.name, "region": entry.region, **unknown}
            | (own.get(entry.name, {}) if entry.cell == here.cell else {})
            | {"created": entry.created, "cell": entry.cell, "standby": entry.standby or None}
            for entry in entries.iterator()
            if isinstance(entry, NamespaceEntry)
        ]

    def show(self, options: Options) -> Answer:
        bucket = _find(options["name"])
        documents = {one.kind: one.body for one in bucket.documents.order_by("kind")}
        shown = {
            **_details(bucket.name),
            "documents": documents if options["json"] else list(documents),
        }
        return shown if membership.load() is None else {**shown, **_placement(options)}

    def move(self, options: Options) -> Answer:
        from objstore_features.namespace import placing  # noqa: PLC0415  only for cells

        if options["cancel"]:
            placing.cancel_move(options["name"], ACTOR)
        else:
            placing.move_bucket(options["name"], options["to"], ACTOR, options["ignore_ties"])
        return _placement(options)

    def set(self, options: Options) -> Answer:
        if (standby := options["standby"]) is None:
            if options.get("ignore_ties"):
                raise InvalidArgument("--ignore-ties needs --standby.")
            return self._set_own(options)
        if self.has_settings(options):
            raise InvalidArgument("Give --standby without other settings.")
        from objstore_features.namespace import placing  # noqa: PLC0415

        cell = None if standby == "none" else standby
        # An earlier release that passes the command on has no such option.
        placing.set_standby(options["name"], cell, ACTOR, options.get("ignore_ties", False))
        return _placement(options)

    @transaction.atomic
    def _set_own(self, options: Options) -> Answer:
        given = {name: options[name] for name in ("storage_policy", "ack") if options[name]}
        new_limits = limit_options.changes(options)
        if not self.has_settings(options):
            raise CommandError("Specify --storage-policy, --ack or another setting.")
        bucket = _find(options["name"])
        if given:
            control.set_durability(bucket.id, **given, actor=ACTOR)
        protection.apply(bucket.name, options)
        _set_iceberg(bucket.id, options)
        if options.get("mfa_delete"):
            control.delete_document(bucket.id, MfaDelete.KIND, actor=ACTOR)
        control.set_limits(bucket.id, new_limits, actor=ACTOR)
        return _details(bucket.name)

    def has_settings(self, options: Options) -> bool:
        names = ("storage_policy", "ack", "iceberg", "mfa_delete", *protection.OPTIONS)
        return any(options.get(name) for name in names) or bool(limit_options.changes(options))


def _set_iceberg(bucket_id: UUID, options: Options) -> None:
    if options.get("iceberg") == "on":
        control.configure(bucket_id, IcebergCatalog(), actor=ACTOR)
    elif options.get("iceberg") == "off":
        control.delete_document(bucket_id, IcebergCatalog.KIND, actor=ACTOR)


def _details(name: str) -> dict[str, Any]:
    bucket = _find(name)
    follows = {"follows_default": bool(bucket.follows_default)}
    plan = control.get(name).plan
    modes = {"iceberg": plan.is_warehouse, "mfa_delete": plan.has_mfa_delete}
    return _line(bucket) | follows | protection.describe(name) | modes | limits.describe(bucket)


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


def _placement(options: Options) -> dict[str, Any]:
    from objstore_features.namespace import status  # noqa: PLC0415

    found = status.of_bucket(options["name"])
    found = {"name": found.pop("bucket"), **found}
    if not options["json"]:
        found["mirrors"] = [
            f"{one['purpose']} to {one['cell']}: {one['state']}, {one['pending_items']} pending"
            + (f" ({one['last_error']})" if one["last_error"] else "")
            for one in found["mirrors"]
        ]
    return found
