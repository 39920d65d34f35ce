"""`manage.py drive`: what an operator decides about a drive."""

from collections.abc import Iterable
from pathlib import Path

from django.core.management.base import CommandError

from objstore_core.django_helpers.commands import ACTOR, Answer, NounCommand, Options, number
from objstore_core.jobs.progress_bar import wait_with_progress
from storage_nodes.cluster import draining, drive_names, expansion, replacement
from storage_nodes.cluster import drives as drive_service
from storage_nodes.cluster import status as cluster
from storage_nodes.cluster.status_text import drive_row
from storage_nodes.maintenance import checks
from storage_nodes.models import MOST_WEIGHT, Drive, Node
from storage_nodes.policy import DEFAULT_GROUP
from storage_nodes.volumes import system_disk

_DRIVE_HELP = "The drive's number, UUID, or path on this host."


class Command(NounCommand):
    help = "List, add, weight, group, scrub, drain and remove drives."

    def verbs(self) -> None:
        self.verb("list", self.list, "All drives with state, weight and space.")
        add = self.verb("add", self.add, "Add an empty directory to a running node on this host.")
        add.add_argument("path", help="An empty directory on the new disk.")
        add.add_argument("--node", help="default: this host's node with the fewest drives")
        add.add_argument(
            "--group",
            default=DEFAULT_GROUP,
            help="The drive group to join; default: `%(default)s`.",
        )
        drain = self.verb("drain", self.drain, "Move all data off a drive or a node.")
        undrain = self.verb("undrain", self.undrain, "Put a drive or a node back into service.")
        for verb in (drain, undrain):
            which = verb.add_mutually_exclusive_group(required=True)
            which.add_argument("drive", nargs="?", help=_DRIVE_HELP)
            which.add_argument("--node", help="all drives of this node")
        scrub = self.verb("scrub", self.scrub, "Verify the segments that have a shard on a drive.")
        scrub.add_argument("drive", help=_DRIVE_HELP)
        for verb in (drain, scrub):
            verb.add_argument("--wait", action="store_true", help="show progress until it is done")
        weight = self.verb("weight", self.weight, "Scale a drive's share of data; 0: nothing new.")
        weight.add_argument("drive", help=_DRIVE_HELP)
        weight.add_argument(
            "weight", type=number(0, MOST_WEIGHT), help="The factor; 1 is the normal share."
        )
        group = self.verb("group", self.group, "Put a drive into another group.")
        group.add_argument("drive", help=_DRIVE_HELP)
        group.add_argument("group", help="The drive group's name.")
        clear = self.verb("clear-fence", self.clear_fence, "Let a fenced drive be written again.")
        clear.add_argument("drive", help=_DRIVE_HELP)
        new = self.verb("replace", self.replace, "Make a lost drive's empty directory a new drive.")
        new.add_argument("drive", help=_DRIVE_HELP)
        remove = self.verb("remove", self.remove, "Permanently remove a drained or gone drive.")
        remove.add_argument("drive", help=_DRIVE_HELP)
        remove.add_argument(
            "--force",
            action="store_true",
            help="also one that is fenced, or whose node is down: it will never come back, and is"
            " not read again even if it does; refused while stored data need it",
        )

    def list(self, options: Options) -> Answer:
        drives = Drive.objects.select_related("node__zone").order_by("node__name", "path")
        return _lines(drives, options)

    def add(self, options: Options) -> Answer:
        drive = expansion.add_drive(
            options["path"], node_name=options["node"], group=options["group"], actor=ACTOR
        )
        if warning := system_disk.warning(Path(drive.path)):
            self.stderr.write(warning)
        return cluster.drive_line(_drive(str(drive.pk)))

    def drain(self, options: Options) -> Answer:
        for job in draining.start(_selected(options), actor=ACTOR):
            if options["wait"]:
                wait_with_progress(job)
        return _lines(_selected(options), options)

    def undrain(self, options: Options) -> Answer:
        draining.stop(_selected(options), actor=ACTOR)
        return _lines(_selected(options), options)

    def scrub(self, options: Options) -> Answer:
        job = checks.request(f"drive:{_drive(options['drive']).pk}", actor=ACTOR)
        return {
            "job": job.id,
            "segments": (wait_with_progress(job) if options["wait"] else job).done,
        }

    def weight(self, options: Options) -> Answer:
        drive, weight = _drive(options["drive"]), options["weight"]
        drive_service.set_weight(drive, weight, actor=ACTOR)
        return cluster.drive_line(_drive(str(drive.pk)))

    def group(self, options: Options) -> Answer:
        drive = _drive(options["drive"])
        drive_service.set_group(drive, options["group"], actor=ACTOR)
        return cluster.drive_line(_drive(str(drive.pk)))

    def clear_fence(self, options: Options) -> Answer:
        drive = _drive(options["drive"])
        drive_service.clear_fence(drive, actor=ACTOR)
        return cluster.drive_line(_drive(str(drive.pk)))

    def replace(self, options: Options) -> Answer:
        lost = _drive(options["drive"])
        replacement.require_local(lost)
        drive = replacement.replace(lost, actor=ACTOR)
        if warning := system_disk.warning(Path(drive.path)):
            self.stderr.write(warning)
        return cluster.drive_line(_drive(str(drive.pk)))

    def remove(self, options: Options) -> Answer:
        drive = _drive(options["drive"])
        drive_service.remove(drive, force=options["force"], actor=ACTOR)
        return cluster.drive_line(_drive(str(drive.pk)))


def _lines(drives: Iterable[Drive], options: Options) -> Answer:
    lines = [cluster.drive_line(drive) for drive in drives]
    return lines if options["json"] else [drive_row(line) for line in lines]


def _selected(options: Options) -> list[Drive]:
    if options["node"] is None:
        return [_drive(options["drive"])]
    node = Node.objects.filter(name=options["node"]).first()
    if node is None:
        raise CommandError(f"There is no node {options['node']}.")
    return draining.drives_of(node)


def _drive(text: str) -> Drive:
    drive = drive_names.find(text)
    if drive is None:
        raise CommandError(f"There is no drive {text}.")
    return drive
