"""`objstore totp list|reset`."""

from __future__ import annotations

from django.contrib.auth.models import User
from django.core.management.base import CommandError

from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.tenants import second_factor
from objstore_core.tenants.models import SecondFactor


class Command(NounCommand):
    help = "Two-factor authentication of console users."

    def verbs(self) -> None:
        self.verb("list", self.list, "List the users who have a second factor.")
        reset = self.verb("reset", self.reset, "Let a user log in with the password alone.")
        reset.add_argument("username", help="The console account's user name.")

    def list(self, options: Options) -> Answer:
        return [
            {"username": str(device.user), "recovery_codes": len(device.recovery_digests)}
            for device in SecondFactor.objects.select_related("user").order_by("user__username")
        ]

    def reset(self, options: Options) -> Answer:
        login = User.objects.filter(username=options["username"]).first()
        if login is None:
            raise CommandError(f"There is no console user {options['username']}.")
        second_factor.disable(login, ACTOR)
        return {"username": str(login), "second_factor": False}
