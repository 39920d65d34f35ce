"""`objstore tiering`: access levels, archive rules and reserved drive groups."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from django.core.management.base import CommandError

from buckets import control
from buckets.access_levels import LEVELS
from buckets.configuration.intelligent_tiering import ArchiveRule
from objects import blocking
from objects.access.requester import system
from objects.services.tiers import reservations
from objects.services.tiers.access import levels, preview, report, rules
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options, number, table
from objstore_core.tenants import accounts

_SETTINGS = ("days", "storage_policy", "drive_group", "tier")


class Command(NounCommand):
    help = "Move INTELLIGENT_TIERING objects by how long they go unread, and reserve drive groups."

    def verbs(self) -> None:
        self.verb("list", lambda _: levels.listing(), "List the access levels from hot to cold.")
        change = self.verb("set", self.set, "Map a level, or change its days.")
        remove = self.verb("remove", self.remove, "Unmap a level. Its objects stay where they are.")
        trial = self.verb("preview", self.preview, "Show what a setting would move.")
        for verb, count in ((change, None), (remove, None), (trial, "?")):
            verb.add_argument("level", metavar="LEVEL", nargs=count, help=", ".join(LEVELS))
        for verb in (change, trial):
            verb.add_argument("--days", type=int, help="Unread days after which objects move here.")
            verb.add_argument(
                "--storage-policy",
                help="Keep the data on the drives under this policy, as in ec-8-4@cold.",
            )
            verb.add_argument("--drive-group", help="The bucket's own policy on this group.")
            verb.add_argument("--tier", help="A remote storage class.")
        trial.add_argument(
            "--in-days",
            type=number(0, preview.MAX_IN_DAYS, int),
            default=0,
            help="Look this far ahead, assuming that nothing is read.",
        )
        usage = self.verb("usage", self.usage, "Show bytes per level and by time unread.")
        usage.add_argument(
            "bucket",
            metavar="BUCKET",
            nargs="?",
            help="Only this bucket; default: the whole store.",
        )
        self._rule_verbs()
        reserve = self.verb("reserve", self.reserve, "Keep other tenants out of a drive group.")
        release = self.verb("release", self.release, "Open a reserved group to all tenants.")
        for verb in (reserve, release):
            verb.add_argument("group", metavar="GROUP", help="The drive group.")
        reserve.add_argument("tenant", metavar="TENANT", help="The tenant's name or account id.")
        self.verb("reservations", lambda _: reservations.listing(), "List the reserved groups.")

    def _rule_verbs(self) -> None:
        listing = self.verb("rules", self.rules, "List a bucket's archive rules.")
        add = self.verb("add-rule", self.add_rule, "Add or replace an archive rule of a bucket.")
        remove = self.verb("remove-rule", self.remove_rule, "Remove an archive rule.")
        for verb in (listing, add, remove):
            verb.add_argument("bucket", metavar="BUCKET", help="The bucket's name.")
        for verb in (add, remove):
            verb.add_argument("id", metavar="ID", help="The rule's name.")
        add.add_argument("--prefix", help="Only objects whose key starts with this.")
        add.add_argument(
            "--tag",
            action="append",
            default=[],
            metavar="NAME=VALUE",
            help="Only objects with this tag; may be repeated.",
        )
        add.add_argument(
            "--archive-days", type=int, help="Unread days before the archive level, from 90 to 730."
        )
        add.add_argument(
            "--deep-archive-days",
            type=int,
            help="Unread days before the deep archive level, from 180 to 730.",
        )

    def set(self, options: Options) -> Answer:
        return levels.put(options["level"], **_settings(options), actor=ACTOR)

    def remove(self, options: Options) -> Answer:
        levels.remove(options["level"], actor=ACTOR)
        return "Unmapped the level. Its objects stay until they are read or grow colder."

    def preview(self, options: Options) -> Answer:
        wanted, given = levels.mapped(), _settings(options)
        if options["level"]:
            wanted = levels.changed(wanted, options["level"], **given)
        elif any(value is not None for value in given.values()):
            raise CommandError("Name the level that the setting is for.")
        result = preview.of_levels(wanted, options["in_days"])
        if options["json"]:
            return result
        note = "" if result["complete"] else "\nThe time ran out, so these are lower bounds."
        return (table(result["moves"]) if result["moves"] else "Nothing would move.") + note

    def usage(self, options: Options) -> Answer:
        usage = report.usage(control.get(options["bucket"]).id if options["bucket"] else None)
        return usage if options["json"] else f"{table(usage['levels'])}\n\n{table(usage['unread'])}"

    def rules(self, options: Options) -> Answer:
        return [asdict(one) for one in blocking.call(rules.listing, system(), options["bucket"])]

    def add_rule(self, options: Options) -> Answer:
        if not all("=" in pair for pair in options["tag"]):
            raise CommandError("Write each --tag as NAME=VALUE.")
        names = ("id", "prefix", "archive_days", "deep_archive_days")
        tags = dict(pair.split("=", 1) for pair in options["tag"])
        rule = ArchiveRule(**{name: options[name] for name in names}, tags=tags)
        blocking.call(rules.put, system(), options["bucket"], rule)
        return asdict(rule)

    def remove_rule(self, options: Options) -> Answer:
        blocking.call(rules.get, system(), options["bucket"], options["id"])
        blocking.call(rules.delete, system(), options["bucket"], options["id"])
        return "Removed the rule. What it has archived stays archived."

    def reserve(self, options: Options) -> Answer:
        tenant = accounts.find_tenant(options["tenant"])
        return reservations.reserve(options["group"], tenant, actor=ACTOR)

    def release(self, options: Options) -> Answer:
        reservations.release(options["group"], actor=ACTOR)
        return "The group is open to all tenants."


def _settings(options: Options) -> dict[str, Any]:
    return {name: options[name] for name in _SETTINGS}
