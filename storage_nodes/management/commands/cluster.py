"""`manage.py cluster status|register|verify|reclaim`."""

from argparse import BooleanOptionalAction
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from objstore_core.base.config import config
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.jobs.progress_bar import wait_with_progress
from storage_nodes.cluster import registration, space
from storage_nodes.cluster import status as cluster
from storage_nodes.cluster import status_text as cluster_text
from storage_nodes.maintenance.verify import command as verify_command
from storage_nodes.maintenance.verify import text as verify_text
from storage_nodes.node import added_drives, system_disk
from storage_nodes.policy import DEFAULT_GROUP


class Command(NounCommand):
    help = "Show cluster status, register nodes, verify data and reclaim space."
    _verdict = ""

    def verbs(self) -> None:
        status = self.verb(
            "status", self.status, "Show fault tolerance, capacity, zones, nodes and drives."
        )
        status.add_argument(
            "--scan", action="store_true", help="scan all segments instead of using the last survey"
        )
        register = self.verb(
            "register", self.register, "Register a node on this host and format its new drives."
        )
        register.add_argument("name", help="name of the node")
        register.add_argument("--zone", required=True, help="failure domain of the node")
        register.add_argument("--address", required=True, help="http://HOST:PORT for other hosts")
        register.add_argument(
            "--socket", type=Path, help="Unix socket path; derived from the node name by default"
        )
        register.add_argument(
            "--drives",
            nargs="+",
            type=Path,
            required=True,
            metavar="DIR",
            help="One directory for each disk.",
        )
        register.add_argument("--group", default=DEFAULT_GROUP, help="group of the new drives")
        verify = self.verb(
            "verify",
            self.verify,
            "Verify every stored block. Exits with status 3 if verification fails.",
        )
        verify_command.arguments(verify)
        reclaim = self.verb(
            "reclaim", self.reclaim, "Free all reclaimable space and empty the trash."
        )
        reclaim.add_argument(
            "--wait",
            action=BooleanOptionalAction,
            default=True,
            help="show progress until it is done",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        super().handle(*args, **options)
        if self._verdict:
            raise CommandError(self._verdict, returncode=verify_command.NOT_WHOLE)

    def status(self, options: Options) -> Answer:
        found = cluster.status(scan=options["scan"])
        return found if options["json"] else cluster_text.status_page(found)

    def register(self, options: Options) -> Answer:
        name = options["name"]
        found = registration.register_node(
            zone=options["zone"],
            name=name,
            address=options["address"],
            socket=options["socket"] or config().nodes.socket_dir / f"{name}.sock",
            drives=options["drives"],
            must_exist=True,
            group=options["group"],
        )
        state = config().home / "nodes" / name
        state.mkdir(parents=True, exist_ok=True)
        for path in found.drives:
            added_drives.record(state, Path(path))
            if warning := system_disk.warning(Path(path)):
                self.stderr.write(warning)
        return {"node": found.node, "drives": found.drives, "missing": found.missing}

    def verify(self, options: Options) -> Answer:
        found = verify_command.run(options, self._write_over if self.stderr.isatty() else None)
        self._verdict = "" if found["whole"] else verify_text.verdict(found)
        return found if options["json"] else verify_text.page(found)

    def reclaim(self, options: Options) -> Answer:
        job = space.reclaim(actor=ACTOR)
        if not options["wait"]:
            return {"job": job.id}
        wait_with_progress(job)
        usage = space.usage()
        return usage if options["json"] else cluster_text.space_line(usage)

    def _write_over(self, line: str) -> None:
        """Onto the terminal, without a new line."""
        self.stderr.write(line, str, ending="")
        self.stderr.flush()
