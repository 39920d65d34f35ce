"""`manage.py cluster`: the storage commands, and those that set up hosts."""

import socket
from typing import Any

from django.core.management.base import CommandError

from core.config import config
from django_common.commands import ACTOR, Answer, Options
from objstore_site.hosts import joining, membership
from objstore_site.local.complaint import Complaint
from storage_nodes.management.commands import cluster
from storage_nodes.models import Node
from tenants import audit


class Command(cluster.Command):
    help = "Show cluster status, add hosts, verify data and reclaim space."

    def verbs(self) -> None:
        super().verbs()
        init = self.verb("init", self.init, "Make this host the first of a cluster.")
        init.add_argument("--tls", action="store_true", help="encrypt all traffic between hosts")
        self.verb("token", self.token, "Print a token with which one host can join in 30 minutes.")
        join = self.verb("join", self.join, "Add this host to the cluster that issued the token.")
        join.add_argument("token")
        join.add_argument("drives", nargs="+", metavar="DRIVE", help="an empty directory per disk")
        for verb in (init, join):
            verb.add_argument(
                "--address",
                required=verb is init,
                help="this host's IPv4 address on the cluster's network",
            )
            verb.add_argument(
                "--zone",
                default=socket.gethostname(),
                help="failure domain; default: the host's name",
            )

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            super().handle(*args, **options)
        except (Complaint, OSError) as error:
            raise CommandError(str(error)) from None

    def init(self, options: Options) -> Answer:
        joining.init(config(), options["address"], options["zone"], use_tls=options["tls"])
        return "Now start or restart `objstore run`, then get an `objstore cluster token` per host."

    def token(self, options: Options) -> Answer:
        node = Node.objects.filter(name=membership.node_name(config().home)).first()
        token = joining.issue_token(config(), node.address if node else None)
        audit.record(ACTOR, "cluster.token", str(node))
        return {"token": token} if options["json"] else token

    def join(self, options: Options) -> Answer:
        host = joining.join(
            config(), options["token"], options["zone"], options["drives"], options["address"]
        )
        if options["json"]:
            return {"node": host.node, "address": host.address, "zone": host.zone}
        return f"Joined as {host.node} at {host.address}. Now start `objstore run`."
