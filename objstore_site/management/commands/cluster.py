"""`objstore cluster`: the storage commands, and those that set up hosts."""

import socket
from argparse import BooleanOptionalAction
from dataclasses import asdict
from importlib import import_module
from pathlib import Path
from typing import Any, cast

from django.core.management.base import CommandError

from buckets import default_policy
from objects.services.tiers import verification
from objects.tiers.registered import remote_names
from objstore_core.base.config import config
from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options
from objstore_core.jobs.progress_bar import wait_with_progress
from objstore_core.tenants import audit
from objstore_features.replication.models import MinioVolume
from objstore_features.switching import releases
from objstore_site.failover import selection
from objstore_site.failover.site import Site
from objstore_site.home import location, membership
from objstore_site.hosts import commands, joining, proxy_config, service, start_command
from objstore_site.status import durability
from objstore_site.system.complaint import Complaint
from storage_nodes.cluster import compression, lost_data, registration, space
from storage_nodes.cluster import status_text as cluster_text
from storage_nodes.maintenance.verify import command as verify_command
from storage_nodes.maintenance.verify import text as verify_text
from storage_nodes.models import Node
from storage_nodes.node import added_drives
from storage_nodes.ownership.drives import recognize
from storage_nodes.policy import DEFAULT_GROUP
from storage_nodes.volumes import system_disk


class Command(NounCommand):
    help = "Show cluster status, add hosts, set the default policy, verify data and reclaim space."
    _verdict = ""

    def verbs(self) -> None:
        self._declare_storage_verbs()
        self.verb(
            "default-policy", self.default_policy, "Show or set the storage policy of new buckets."
        ).add_argument("policy", nargs="?", help="ec-K-M or rep-N; auto lets the store choose")
        compress = self.verb("compression", self.compression, "Show or set compression at rest.")
        compress.add_argument("state", nargs="?", choices=("on", "off"), help="the new setting")
        compress.add_argument(
            "--dry-run", action="store_true", help="estimate the saving, and change nothing"
        )
        self.verb(
            "consolidate",
            self.consolidate,
            "Convert a store in one directory to one drive and one copy, while it runs.",
        )
        init = self.verb("init", self.init, "Make this host the first of a cluster.")
        init.add_argument("--tls", action="store_true", help="encrypt all traffic between hosts")
        init.add_argument(
            "--no-ha",
            action="store_true",
            help="run the database on this host only, without Patroni",
        )
        self.verb("token", self.token, "Print a token with which one host can join in 30 minutes.")
        join = self.verb("join", self.join, "Add this host to the cluster that issued the token.")
        join.add_argument("token", help="The output of `cluster token` on a host of the cluster.")
        join.add_argument("drives", nargs="+", metavar="DRIVE", help="an empty directory per disk")
        for verb in (init, join):
            verb.add_argument(
                "--address",
                required=verb is init,
                help="this host's IP address or name on the cluster's network",
            )
            verb.add_argument(
                "--zone",
                default=socket.gethostname(),
                help="failure domain; default: the host's name",
            )
        self.verb("unit", self.unit, "Print a systemd unit that starts this host of its cluster.")
        self.verb("members", service.members, "Show the hosts, the primary and standby lag.")
        self.verb(
            "take-ownership",
            self.take_ownership,
            "Let this copied or moved store change its tiers, replicas and backups, and fence the"
            " former owner.",
        )
        durability.declare(self)
        commands.declare(self)
        proxy_config.declare(self)

    def _declare_storage_verbs(self) -> None:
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
            "Verify the metadata and every stored block. Exits with status 3 if that fails.",
        )
        verify_command.arguments(verify)
        remote = verify.add_mutually_exclusive_group()
        remote.add_argument("--tier", metavar="CLASS", help="verify only this remote tier")
        remote.add_argument("--no-remote", action="store_true", help="do not read remote tiers")
        self.verb(
            "space", self.space, "Show what takes the space on the disks, and how to free it."
        )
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
        try:
            super().handle(*args, **options)
        except (Complaint, OSError) as error:
            raise CommandError(str(error)) from None
        if self._verdict:
            raise CommandError(self._verdict, returncode=verify_command.NOT_WHOLE)

    def status(self, options: Options) -> Answer:
        return service.status(options)

    def take_ownership(self, options: Options) -> Answer:
        answer: Answer = import_module("objstore_site.hosts.takeover").take_ownership(self, options)
        return answer

    def verify(self, options: Options) -> Answer:
        """The metadata, unless the options narrow the run, and then the data."""
        if options["drive"] or options["segment"] or options["tier"]:
            return self._verify_data(options)
        metadata = self._verify_metadata(repair=not options["no_repair"])
        # A damaged database cannot say which files should exist.
        data: Any = {"whole": False} if options["json"] else "The data was not verified."
        if not metadata.damaged:
            data = self._verify_data(options)
        self._verdict = f"{self._verdict} {metadata.problem}".strip()
        if options["json"]:
            return {**data, "whole": not self._verdict, "metadata": asdict(metadata)}
        return "\n".join([*metadata.lines(), data])

    def _verify_metadata(self, *, repair: bool = True) -> Any:
        # By name: the other commands need none of the workers' modules.
        return import_module("objstore_site.recovery.metadata_verification").verify(repair=repair)

    def _verify_data(self, options: Options) -> Answer:
        """The drives, and then the remote tiers."""
        tiers, is_partial = remote_names(), options["drive"] or options["segment"]
        found: dict[str, Any] = {"whole": True}
        has_minio = (
            not options["tier"] and MinioVolume.objects.exists() and releases.is_any_needed()
        )
        if options["tier"] is None:
            if is_partial or options["no_remote"] or not (tiers or has_minio):
                return self._verify_drives(options)
            found = cast(dict[str, Any], self._verify_drives({**options, "json": True}))
        elif is_partial:
            raise CommandError("--tier cannot be combined with --drive or --segment.")
        elif options["tier"].upper() not in tiers:
            raise CommandError(f"There is no remote tier {options['tier']}.")
        try:
            remote = verification.verify(
                [options["tier"].upper()] if options["tier"] else tiers,
                repair=not options["no_repair"],
                bytes_per_s=options["rate"] and options["rate"] * 1e6,
            )
            if has_minio:
                minio = import_module("objstore_features.switching.verification")
                minio.verify(remote, options["rate"] and options["rate"] * 1e6)
        except KeyboardInterrupt:
            raise CommandError("Interrupted before all remote copies were read.") from None
        if not remote.is_whole:
            self._verdict = f"{self._verdict} {remote.verdict()}".strip()
        found |= {"whole": found["whole"] and remote.is_whole, "remote": asdict(remote)}
        if options["json"]:
            return found
        drives = [] if options["tier"] else [verify_text.page(found)]
        return "\n".join(remote.lines() + drives)

    def _verify_drives(self, options: Options) -> Answer:
        progress_on = self._write_over if self.stderr.isatty() else None
        found = verify_command.run(options, progress_on, self._verify_metadata)
        self._verdict = "" if found["whole"] else verify_text.verdict(found)
        lost = found["lost"] = lost_data.counts()
        is_partial = options["drive"] or options["segment"]
        if lost["segments"] and not (is_partial and found["whole"]):
            found["whole"] = False
            self._verdict = " ".join((self._verdict, *lost_data.advice(lost))).strip()
        return found if options["json"] else verify_text.page(found)

    def _write_over(self, line: str) -> None:
        """Onto the terminal, without a new line."""
        self.stderr.write(line, str, ending="")
        self.stderr.flush()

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
        paths = map(Path, found.drives)
        recognize({uuid: path for path in paths if (uuid := location.drive_of(path))})
        state = config().home / "nodes" / name
        state.mkdir(parents=True, exist_ok=True)
        for path in found.drives:
            added_drives.record(state, Path(path))
            if warning := system_disk.warning(Path(path)):
                self.stderr.write(warning)
        return {"node": found.node, "drives": found.drives, "missing": found.missing}

    def consolidate(self, options: Options) -> Answer:
        from objstore_site.hosts import consolidation  # noqa: PLC0415

        drive = consolidation.consolidate(self.stderr.write, actor=ACTOR)
        return {
            "drive": drive.pk,
            "path": drive.path,
            "policy": default_policy.describe()["policy"],
        }

    def space(self, options: Options) -> Answer:
        from objects.services.reports import space_use  # noqa: PLC0415

        found = space_use.measure()
        return asdict(found) if options["json"] else found.to_text()

    def reclaim(self, options: Options) -> Answer:
        job = space.reclaim(actor=ACTOR)
        if not options["wait"]:
            return {"job": job.id}
        wait_with_progress(job)
        usage = space.usage()
        return usage if options["json"] else cluster_text.space_line(usage)

    def default_policy(self, options: Options) -> Answer:
        if options["policy"] is not None:
            default_policy.change(options["policy"], actor=ACTOR)
        return default_policy.describe()

    def compression(self, options: Options) -> Answer:
        if options["dry_run"]:
            from objects.services.reports import compression_estimate  # noqa: PLC0415

            if options["state"] == "off":
                raise CommandError("--dry-run estimates the saving of `on`; it cannot take `off`.")
            return compression_estimate.estimate()
        if options["state"]:
            compression.change(options["state"] == "on", actor=ACTOR)
        return compression.describe()

    def init(self, options: Options) -> Answer:
        obstacle = "" if options["no_ha"] else joining.ha_obstacle(config(), options["address"])
        joining.init(
            config(),
            options["address"],
            options["zone"],
            use_tls=options["tls"],
            use_ha=not (options["no_ha"] or obstacle),
        )
        if obstacle:
            self.stderr.write(
                f"The cluster will not be highly available. {obstacle} Once that is fixed, run"
                " `objstore cluster enable-ha`."
            )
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
        start = start_command.for_shell(config())
        if options["json"]:
            return {"node": host.node, "address": host.address, "zone": host.zone, "start": start}
        site = Site.of(config())
        former = site and selection.predecessor(site.stored_roster(), site.profile)
        replacing = f", in place of {former.name}" if former else ""
        return (
            f"Joined as {host.node} at {host.address}{replacing}. Always start this host with the"
            " following command, which never founds another store, or with the unit that"
            f" `objstore cluster unit` prints.\n{start}"
        )

    def unit(self, options: Options) -> Answer:
        text = start_command.unit(config())
        return (
            {"unit": text, "start": start_command.for_shell(config())} if options["json"] else text
        )
