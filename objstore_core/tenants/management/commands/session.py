"""`manage.py session list|revoke`."""

from __future__ import annotations

from objstore_core.base.errors import NoSuchEntity
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.tenants import accounts
from objstore_core.tenants.administration import iam
from objstore_core.tenants.iam import sessions
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.models import Tenant


class Command(NounCommand):
    help = "Temporary credentials from STS."

    def verbs(self) -> None:
        self.verb("list", self.list, "List those that have not expired.").add_argument(
            "--tenant", help="Only those of this tenant."
        )
        revoke = self.verb("revoke", self.revoke, "Refuse them from the next request on.")
        revoke.add_argument(
            "id", metavar="ACCESS_KEY", help="The temporary access key, from `session list`."
        )

    def list(self, options: Options) -> Answer:
        name = options["tenant"]
        tenants = [accounts.find_tenant(name)] if name else Tenant.objects.all()
        return [
            {"id": one.id, "arn": one.arn, "issued_to": one.issued_to, "expires_at": one.expires_at}
            for one in iam.current_sessions(tenants).order_by("created")
        ]

    def revoke(self, options: Options) -> Answer:
        session = iam.current_sessions(Tenant.objects.all()).filter(pk=options["id"]).first()
        if session is None:
            raise NoSuchEntity(f"There is no session {options['id']!r}.")
        sessions.revoke(Actor(session.user.tenant, ACTOR), session.id)
        return None
