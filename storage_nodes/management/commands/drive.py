"""`manage.py drive list|weight|clear-fence|remove`: what an operator decides about a drive."""

from django.core.management.base import CommandError

from django_common.commands import ACTOR, Answer, NounCommand, Options, number
from storage_nodes.cluster import drives as drive_service
from storage_nodes.cluster import status as cluster
from storage_nodes.cluster.status_text import drive_row
from storage_nodes.models import MOST_WEIGHT, Drive


class Command(NounCommand):
    help = "Drives: list them, set weights, lift fences."

    def verbs(self) -> None:
        self.verb("list", self.list, "All drives with state, weight and space.")
        weight = self.verb("weight", self.weight, "How much of new data a drive gets; 0: none.")
        weight.add_argument("drive", help="number, identity or path")
        weight.add_argument("weight", type=number(0, MOST_WEIGHT))
        group = self.verb("group", self.group, "Put a drive into another group.")
        group.add_argument("drive", help="number, identity or path")
        group.add_argument("group")
        clear = self.verb("clear-fence", self.clear_fence, "Let a fenced drive be written again.")
        clear.add_argument("drive", help="number, identity or path")
        remove = self.verb("remove", self.remove, "Give up a drive that is gone, for good.")
        remove.add_argument("drive", help="number, identity or path")
        remove.add_argument(
            "--force",
            action="store_true",
            help="also one that is fenced, or whose node is down: it will never come back, and is"
            " not read again even if it does; refused while stored data need it",
        )

    def list(self, options: Options) -> Answer:
        drives = Drive.objects.select_related("node__zone").order_by("node__name", "path")
        lines = [cluster.drive_line(drive) for drive in drives]
        return lines if options["json"] else [drive_row(line) for line in lines]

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

    def remove(self, options: Options) -> Answer:
        drive = _drive(options["drive"])
        drive_service.remove(drive, force=options["force"], actor=ACTOR)
        return cluster.drive_line(_drive(str(drive.pk)))


def _drive(text: str) -> Drive:
    drive = cluster.drive_by(text)
    if drive is None:
        raise CommandError(f"There is no drive {text}.")
    return drive
