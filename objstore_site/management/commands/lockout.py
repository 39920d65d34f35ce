"""`manage.py lockout list|lift`."""

from __future__ import annotations

from typing import Any

from axes.attempts import get_cool_off_threshold
from axes.models import AccessAttempt
from django.conf import settings
from django.core.management.base import CommandError
from django.db import transaction
from django.db.models import Max, Sum

from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.tenants import audit


class Command(NounCommand):
    help = "User names and addresses locked out of the console by failed log-ins."

    def verbs(self) -> None:
        self.verb("list", self.list, "List lockouts and their expiry times.")
        lift = self.verb("lift", self.lift, "Lift the lockout of a user name or address.")
        lift.add_argument(
            "who", metavar="NAME|ADDRESS", help="A user name or IP address, from `lockout list`."
        )

    def list(self, options: Options) -> Answer:
        return [
            {
                "who": row[kind],
                "failures": row["failures"],
                "until": row["latest"] + settings.AXES_COOLOFF_TIME,
            }
            for kind in settings.AXES_LOCKOUT_PARAMETERS
            for row in _locked_out(kind)
        ]

    def lift(self, options: Options) -> Answer:
        who = options["who"]
        found = [
            kind
            for kind in settings.AXES_LOCKOUT_PARAMETERS
            if who in [row[kind] for row in _locked_out(kind)]
        ]
        if not found:
            raise CommandError(f"{who} is not locked out.")
        with transaction.atomic():
            for kind in found:
                AccessAttempt.objects.filter(**{kind: who}).delete()
            audit.record(ACTOR, "lockout.lift", who)
        return {"who": who, "locked_out": False}


def _locked_out(kind: str) -> Any:
    """Those whose failures of late are too many, by user name or by address."""
    return (
        AccessAttempt.objects.filter(attempt_time__gte=get_cool_off_threshold())
        .order_by(kind)
        .values(kind)
        .annotate(failures=Sum("failures_since_start"), latest=Max("attempt_time"))
        .filter(failures__gte=settings.AXES_FAILURE_LIMIT)
    )
