"""`manage.py drive list|weight|clear-fence|remove`: what an operator decides about a drive."""

import asyncio

from django.core.management.base import CommandError
from django.db import transaction

from core.config import config
from core.wording import counted
from django_common.commands import ACTOR, Answer, NounCommand, Options, number
from storage_nodes.cluster import redundancy
from storage_nodes.cluster import status as cluster
from storage_nodes.cluster.status_text import drive_row
from storage_nodes.models import MOST_WEIGHT, Drive, Node
from storage_nodes.node.keyfile import load
from storage_nodes.stores.http import HttpNode, HttpShardStore
from tenants import audit


class Command(NounCommand):
    help = "Drives: list them, set weights, lift fences."

    def verbs(self) -> None:
        self.verb("list", self.list, "All drives with state, weight and space.")
        weight = self.verb("weight", self.weight, "How much of new data a drive gets; 0: none.")
        weight.add_argument("drive", help="number, identity or path")
        weight.add_argument("weight", type=number(0, MOST_WEIGHT))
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
        with transaction.atomic():
            Drive.objects.filter(pk=drive.pk).update(weight=weight)
            audit.record(ACTOR, "drive.weight", str(drive.pk), weight=weight)
        return cluster.drive_line(_drive(str(drive.pk)))

    def clear_fence(self, options: Options) -> Answer:
        drive = _drive(options["drive"])
        asyncio.run(_clear(drive))
        # The health loop confirms this, or contradicts it, within a second or two.
        with transaction.atomic():
            Drive.objects.filter(pk=drive.pk, state=Drive.State.FENCED).update(
                state=Drive.State.DRAINING if drive.draining else Drive.State.ACTIVE, reason=""
            )
            audit.record(ACTOR, "drive.clear_fence", str(drive.pk), was=drive.reason)
        return cluster.drive_line(_drive(str(drive.pk)))

    def remove(self, options: Options) -> Answer:
        drive = _drive(options["drive"])
        _refuse_to_remove(drive, never_returns=options["force"])
        with transaction.atomic():
            same = Drive.objects.filter(
                pk=drive.pk, state=drive.state, node__state=drive.node.state
            )
            # What it held is owed to repair, now or since it is gone (`health`).
            if not same.update(state=Drive.State.REMOVED):
                raise CommandError("The drive's state has changed meanwhile: look at it again.")
            audit.record(ACTOR, "drive.remove", str(drive.pk), path=drive.path, was=drive.state)
        return cluster.drive_line(_drive(str(drive.pk)))


def _drive(text: str) -> Drive:
    drive = cluster.drive_by(text)
    if drive is None:
        raise CommandError(f"There is no drive {text}.")
    return drive


def _refuse_to_remove(drive: Drive, *, never_returns: bool) -> None:
    """What can be read, or may be again, is not dropped by mistake."""
    if drive.state == Drive.State.GONE:
        return
    is_down = drive.node.state == Node.State.DOWN
    only = "Only a drive that is gone can be removed; this one"
    if drive.state == Drive.State.REMOVED:
        raise CommandError(f"{only} is removed already.")
    if drive.state != Drive.State.FENCED and not is_down:
        raise CommandError(f"{only} is {drive.state}: take it away first (umount -l {drive.path}).")
    if not never_returns:
        why = "is on a node that is down" if is_down else "is fenced"
        raise CommandError(f"{only} {why}: say --force if it will never come back.")
    if needed := redundancy.needing(drive.pk):
        raise CommandError(
            f"{counted(needed, 'segment')} cannot be read without this drive: bring back others"
            " that are away, or wait for repairs (manage.py jobs list --family repair)."
        )


async def _clear(drive: Drive) -> None:
    nodes = config().nodes
    secret = load(nodes.key_file).secret
    node = HttpNode(drive.node.address, secret=secret, timeout_s=nodes.request_timeout_s)
    try:
        await HttpShardStore(drive.uuid, node).clear_fence()
    finally:
        await node.close()
