"""`objstore bucket`, with what a namespace adds: `move`, `--standby`, and each bucket's home."""

from __future__ import annotations

from typing import Any

from buckets import directory
from buckets.management.commands import bucket as local
from buckets.models import NamespaceEntry
from objstore_core.base.errors import InvalidArgument
from objstore_core.django_helpers.commands import ACTOR, Answer, Options
from objstore_core.tenants import accounts
from objstore_features.namespace import membership, placing, status


class Command(local.Command):
    help = "Create, delete, list and move buckets, and set their storage, protection and limits."

    def verbs(self) -> None:
        super().verbs()
        self.parser_of("set").add_argument(
            "--standby", metavar="CELL", help="Keep a copy in this cell of the namespace; or none."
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

    def move(self, options: Options) -> Answer:
        if options["cancel"]:
            placing.cancel_move(options["name"], ACTOR)
        else:
            placing.move_bucket(options["name"], options["to"], ACTOR, options["ignore_ties"])
        return _placement(options)

    def set(self, options: Options) -> Answer:
        if (standby := options["standby"]) is None:
            return super().set(options)
        if self.has_settings(options):
            raise InvalidArgument("Give --standby without other settings.")
        placing.set_standby(options["name"], None if standby == "none" else standby, ACTOR)
        return _placement(options)

    def show(self, options: Options) -> Answer:
        shown: Any = super().show(options)
        return shown if membership.load() is None else {**shown, **_placement(options)}

    def list(self, options: Options) -> Answer:
        """Other cells' buckets have only what the directory knows of them."""
        lines: Any = super().list(options)
        if (here := membership.load()) is None:
            return [*lines]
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


def _placement(options: Options) -> dict[str, Any]:
    found = status.of_bucket(options["name"])
    found = {"name": found.pop("bucket"), **found}
    if not options["json"]:
        found["mirrors"] = [
            f"{one['purpose']} to {one['cell']}: {one['state']}, {one['pending_items']} pending"
            + (f" ({one['last_error']})" if one["last_error"] else "")
            for one in found["mirrors"]
        ]
    return found
