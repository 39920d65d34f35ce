"""`manage.py cluster verify`: its options, and the drives it reads through."""

from argparse import ArgumentParser
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any
from uuid import UUID

from django.core.management.base import CommandError

from objstore_core.base.config import config
from objstore_core.base.db.pools import Lanes
from objstore_core.base.io import bridge
from objstore_core.django_helpers.commands import number
from storage_nodes.cluster import drive_names
from storage_nodes.cluster.inventory import Inventory
from storage_nodes.maintenance.verify import rows, text
from storage_nodes.maintenance.verify.walk import Cluster, Wanted, verify

# The exit status when something is wrong; 1 is a command that could not do its work.
NOT_WHOLE = 3
_MEGABYTE = 1_000_000


def arguments(parser: ArgumentParser) -> None:
    """What the verb is told."""
    parser.add_argument("--drive", help="verify only this drive (number, UUID or path)")
    parser.add_argument("--segment", type=UUID, help="verify only this segment")
    parser.add_argument(
        "--rate",
        type=number(0.001, 1e6),
        metavar="MB/S",
        help="limit reads to this many megabytes per second",
    )
    parser.add_argument(
        "--no-repair", action="store_true", help="report problems without queuing repairs"
    )


def run(
    options: Mapping[str, Any],
    progress_on: Callable[[str], object] | None,
    check_metadata: Callable[[], object] | None = None,
) -> dict[str, Any]:
    """Verify, and say what was found; `progress_on` writes to a terminal."""
    wanted = Wanted(
        drive=_drive(options["drive"]),
        segment=_segment(options["segment"]),
        repair=not options["no_repair"],
        rate=options["rate"] and options["rate"] * _MEGABYTE,
    )
    line = None if progress_on is None else text.ProgressLine(progress_on)
    try:
        with _opened(check_metadata) as there:
            return verify(there, wanted, line).document()
    except KeyboardInterrupt:
        then = "; repairs are queued for the problems found" if wanted.repair else ""
        raise CommandError(f"Interrupted before everything was read{then}.") from None
    finally:
        if line is not None:
            line.end()


@contextmanager
def _opened(check_metadata: Callable[[], object] | None) -> Iterator[Cluster]:
    """The drives of the cluster, each through its node."""
    lanes = Lanes(config().database, lookup=1, commit=1, waiting=1, misc=1, name="verify")
    inventory = bridge.run(_open(lanes))
    try:
        yield Cluster(
            id=inventory.cluster,
            store=inventory.store,
            drives=tuple(sorted(inventory.drives)),
            check_metadata=check_metadata,
        )
    finally:
        bridge.run(inventory.close())
        bridge.run(lanes.close())


async def _open(lanes: Lanes) -> Inventory:
    current = config()
    return await Inventory.open(lanes, current, patience_s=current.jobs.drive_timeout_s)


def _drive(given: str | None) -> int | None:
    if given is None:
        return None
    drive = drive_names.find(given)
    if drive is None:
        raise CommandError(f"There is no drive {given}.")
    return int(drive.pk)


def _segment(given: UUID | None) -> UUID | None:
    if given is not None and rows.segment(given) is None:
        raise CommandError(f"There is no segment {given} with anything to verify.")
    return given
