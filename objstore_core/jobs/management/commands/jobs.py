"""`manage.py jobs list|show|run|pause|resume|cancel|retry|families|set|trust-clock`."""

from __future__ import annotations

from argparse import SUPPRESS
from collections.abc import Callable, Collection
from typing import Any
from uuid import UUID

from django.core.management.base import CommandError

from objstore_core.django_helpers.commands import (
    ACTOR,
    TEN_YEARS_S,
    Answer,
    NounCommand,
    Options,
    number,
)
from objstore_core.jobs import control, instance, passes, queries
from objstore_core.jobs.catalogue import FAMILIES
from objstore_core.jobs.models import STATES, Job, JobDone, JobFamily
from objstore_core.jobs.progress_bar import wait_with_progress

BY_ID: dict[str, tuple[Callable[[Collection[UUID]], int], str, tuple[str, ...]]] = {
    "pause": (control.pause, "Pause jobs, keeping their progress.", ("ready", "leased")),
    "resume": (control.resume, "Resume paused jobs.", ("paused",)),
    "cancel": (control.cancel, "Cancel jobs.", STATES),
    "retry": (control.retry, "Run failed jobs, and those backing off, now.", ("ready", "failed")),
}


SETTINGS = (
    ("interval_s", number(1, TEN_YEARS_S, int), "Seconds between scheduled runs"),
    (
        "steps_per_s",
        number(0.001, 1e9),
        "Steps per second per worker (the delay between steps is at most 10 s)",
    ),
)


class Command(NounCommand):
    help = "Inspect and control background jobs."

    def verbs(self) -> None:
        listed = self.verb("list", self.list, "List jobs in queue order.")
        listed.add_argument("--family", choices=sorted(FAMILIES), help="Only jobs of this type.")
        listed.add_argument("--state", choices=STATES, help="Only jobs in this state.")
        listed.add_argument("--finished", action="store_true", help="List finished jobs instead.")
        listed.add_argument(
            "--limit",
            type=number(0, 1_000_000, int),
            default=100,
            help="The most rows to show; default %(default)s.",
        )
        self.verb("show", self.show, "Show a job's details.").add_argument(
            "id", type=UUID, help="The job's id, from `jobs list`."
        )
        for name, (_, says, _) in BY_ID.items():
            verb = self.verb(name, self.change, says)
            verb.add_argument(
                "ids", metavar="ID", nargs="*", type=UUID, help="Job ids, from `jobs list`."
            )
            verb.add_argument(
                "--family",
                choices=sorted(FAMILIES),
                help="All jobs of this type; pause and resume also apply to future jobs.",
            )
        run = self.verb("run", self.run_pass, "Start a full pass of a job type now.")
        run.add_argument("family", choices=passes.runnable(), help="The job type.")
        run.add_argument("--wait", action="store_true", help="Show its progress until it is done.")
        self.verb("families", self.families, "List the job types and their backlog.")
        self.verb(
            "trust-clock",
            self.trust_clock,
            "Confirm that the clock is right after a jump or shutdown, so that expiry follows it.",
        )
        setting = self.verb("set", self.set, "Override a job type's interval and throttle.")
        setting.add_argument("family", choices=sorted(FAMILIES), help="The job type.")
        for name, kind, says in SETTINGS:
            setting.add_argument(
                f"--{name.replace('_', '-')}",
                type=_or_default(kind),
                default=SUPPRESS,
                help=f"{says}, or `default`.",
            )

    def list(self, options: Options) -> Answer:
        family, limit = options["family"] or "", options["limit"]
        if options["finished"]:
            return [_line(job) for job in queries.finished(family=family, limit=limit)]
        found = queries.unfinished(family=family, state=options["state"] or "", limit=limit)
        return [_line(job) for job in found]

    def show(self, options: Options) -> Answer:
        job = queries.find(options["id"])
        if job is None:
            raise CommandError(f"There is no job {options['id']}.")
        shown = {field.name: getattr(job, field.name) for field in job._meta.concrete_fields}
        if isinstance(job, JobDone):
            # Its other columns are those it had while it ran.
            shown |= {"state": job.outcome, "lease_until": None}
        return shown

    def run_pass(self, options: Options) -> Answer:
        job = passes.start(options["family"], ACTOR)
        return _line(wait_with_progress(job) if options["wait"] else job)

    def change(self, options: Options) -> Answer:
        verb, family, ids = options["verb"], options["family"], list(options["ids"])
        does, _, states = BY_ID[verb]
        if bool(ids) == bool(family):
            raise CommandError(f"Specify the jobs to {verb} by id or with --family.")
        if not family:
            changed = control.operate(ACTOR, does, ids)
            if not changed:
                raise CommandError(f"None of these jobs can be {PARTICIPLES[verb]}.")
            return {"verb": verb, "jobs": changed}
        if verb == "pause":
            control.pause_family(family, ACTOR)
        if verb == "resume":
            control.resume_family(family, ACTOR)
            if family in instance.waiting_job_types():
                self.stderr.write(f"{instance.hold().problem} {instance.FIX}")
        if verb in ("pause", "resume"):
            return {"verb": verb, "family": family, "paused": verb == "pause"}
        of_family = Job.objects.filter(family=family, state__in=states).values_list("id", flat=True)
        return {"verb": verb, "jobs": control.operate(ACTOR, does, of_family, family)}

    def families(self, options: Options) -> Answer:
        counts, set_by_hand = queries.counts(), JobFamily.objects.in_bulk()
        return [
            _family(name, counts, set_by_hand.get(name, JobFamily(name=name))) for name in FAMILIES
        ]

    def trust_clock(self, options: Options) -> Answer:
        return {"accepted_jump_s": round(control.trust_clock(ACTOR))}

    def set(self, options: Options) -> Answer:
        given = {name: options[name] for name, *_ in SETTINGS if name in options}
        if not given:
            raise CommandError("Specify --interval-s or --steps-per-s.")
        control.set_family(options["family"], ACTOR, **given)
        return _family(
            options["family"], queries.counts(), JobFamily.objects.get(pk=options["family"])
        )


PARTICIPLES = {
    "pause": "paused",
    "resume": "resumed",
    "cancel": "cancelled",
    "retry": "retried",
}


def _or_default(kind: Callable[[str], float]) -> Callable[[str], float | None]:
    """The type of an option that also takes `default`: what the catalogue says."""
    return lambda text: None if text == "default" else kind(text)


def _line(job: Job | JobDone) -> dict[str, Any]:
    return {
        "id": job.id,
        "family": job.family,
        "subject": job.subject,
        "state": job.outcome if isinstance(job, JobDone) else job.state,
        "priority": job.priority,
        "progress": job.progress,
        "rate_per_s": job.rate_per_s if isinstance(job, Job) else None,
        "eta_s": job.eta_s if isinstance(job, Job) else None,
        "attempts": job.attempts,
        "run_at": job.finished if isinstance(job, JobDone) else job.run_at,
        "last_error": job.last_error,
    }


def _family(name: str, counts: dict[tuple[str, str], int], row: JobFamily) -> dict[str, Any]:
    family = FAMILIES[name]
    return {
        "family": name,
        "paused": row.paused,
        "every_s": row.interval_s or family.every_s,
        "steps_per_s": row.steps_per_s or family.steps_per_s,
        **{f"{state}_jobs": counts.get((name, state), 0) for state in STATES},
        "does": family.does,
    }
