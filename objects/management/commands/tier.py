"""`objstore tier add|set|remove|list|problems|reencode|pin|unpin`."""

from __future__ import annotations

import json
from argparse import BooleanOptionalAction
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError
from tqdm import tqdm

from buckets.models import StorageClass
from objects.services.tiers import control, report
from objects.tiers.backends.opening import BACKENDS
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options, number
from objstore_core.jobs import passes
from objstore_core.jobs.models import Job, JobDone
from objstore_core.tenants import accounts


class Command(NounCommand):
    help = "Manage storage classes, re-encode buckets and pin tenants to drive groups."

    def verbs(self) -> None:
        add = self.verb("add", self.add, "Map a storage class to a policy or a remote backend.")
        add.add_argument("--backend", default="", help=f"{', '.join(BACKENDS)}, or a dotted path.")
        add.add_argument("--coldness", type=int, help="Transitions only lead to colder classes.")
        change = self.verb("set", self.set, "Change a class; options are all replaced.")
        change.add_argument(
            "--accept-missing",
            action="store_true",
            help="Take a location that lacks data, and repair what the drives still hold.",
        )
        for verb in (add, change):
            verb.add_argument("name", metavar="CLASS", help="The storage class, such as GLACIER.")
            verb.add_argument(
                "--storage-policy",
                default="",
                help="Keep the data on the drives under this policy, as in ec-8-4@cold.",
            )
            verb.add_argument(
                "--option",
                action="append",
                default=[],
                metavar="NAME=VALUE",
                help="An option of the backend; may be repeated.",
            )
            verb.add_argument(
                "--options-file",
                type=Path,
                help="A JSON file of backend options; use it for secrets.",
            )
            verb.add_argument(
                "--read-through",
                action=BooleanOptionalAction,
                help="Serve reads from the remote tier without a restore.",
            )
            verb.add_argument(
                "--immutable",
                action=BooleanOptionalAction,
                help="The tier protects its data, so locked versions need no local copy.",
            )
        self.verb("remove", self.remove, "Remove an unused class.").add_argument(
            "name", help="The storage class."
        )
        self.verb("list", self.list, "List the storage classes from hot to cold.")
        problems = self.verb("problems", self.problems, "List damaged copies and failed moves.")
        problems.add_argument(
            "--limit",
            type=number(1, 100_000, int),
            default=100,
            help="The most rows to show; default %(default)s.",
        )
        reencode = self.verb("reencode", self.reencode, "Rewrite a bucket under its policy.")
        reencode.add_argument("bucket", help="The bucket's name.")
        reencode.add_argument("--storage-policy", help="Set this policy first.")
        reencode.add_argument("--wait", action="store_true", help="Show progress until it is done.")
        pin = self.verb("pin", self.pin, "Write a tenant's new data to one drive group.")
        pin.add_argument("tenant", help="The tenant's name or account id.")
        pin.add_argument("group", help="The drive group.")
        self.verb("unpin", self.pin, "Remove a tenant's pin.").add_argument(
            "tenant", help="The tenant's name or account id."
        )

    def add(self, options: Options) -> Answer:
        given = {name: options[name] for name in ("name", "storage_policy", "backend", "coldness")}
        given |= {name: bool(options[name]) for name in ("read_through", "immutable")}
        return _line(control.add(**given, options=_backend_options(options), actor=ACTOR))

    def set(self, options: Options) -> Answer:
        names = ("name", "storage_policy", "read_through", "immutable", "accept_missing")
        given = {name: options[name] for name in names}
        return _line(control.update(**given, options=_backend_options(options), actor=ACTOR))

    def remove(self, options: Options) -> Answer:
        control.remove(options["name"], actor=ACTOR)
        return {"name": options["name"], "removed": True}

    def list(self, options: Options) -> Answer:
        return [_line(row) for row in control.listing()]

    def problems(self, options: Options) -> Answer:
        return report.problems(options["limit"])

    def reencode(self, options: Options) -> Answer:
        job = control.reencode(options["bucket"], options["storage_policy"], actor=ACTOR)
        if options["wait"]:
            with tqdm(unit=" versions", disable=None) as bar:

                def show(progress: Job | JobDone) -> None:
                    bar.total = progress.total
                    bar.update(progress.done - bar.n)

                passes.wait(job.id, show)
        return {"job_id": job.id, "state": "done" if options["wait"] else job.state}

    def pin(self, options: Options) -> Answer:
        tenant = accounts.find_tenant(options["tenant"])
        control.pin(tenant, options.get("group"), actor=ACTOR)
        return {"tenant": tenant.name, "drive_group": tenant.drive_group or None}


def _line(row: StorageClass) -> dict[str, Any]:
    columns = ("name", "coldness", "storage_policy", "backend", "read_through", "immutable")
    return {name: getattr(row, name) for name in columns}


def _backend_options(options: Options) -> dict[str, Any] | None:
    result = {}
    if path := options["options_file"]:
        try:
            with path.open("rb") as file:
                result = json.loads(file.read(control.MAX_OPTIONS_BYTES))
        except (OSError, ValueError, RecursionError) as error:
            raise CommandError(f"Cannot read {path} as JSON of up to 64 KiB: {error}") from None
        if not isinstance(result, dict):
            raise CommandError(f"{path} must hold a JSON object.")
    for pair in options["option"]:
        name, separator, value = pair.partition("=")
        if not separator:
            raise CommandError("Write each --option as NAME=VALUE.")
        result[name.strip()] = {"true": True, "false": False}.get(value.lower(), value)
    return result or None
