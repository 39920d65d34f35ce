"""A registered cluster without processes, and segments on its drives."""

from pathlib import Path
from uuid import UUID

from objstore_core.django_helpers import statements
from objstore_core.jobs import journal_placement
from storage_nodes.cluster.registration import register_node
from storage_nodes.models import Drive
from storage_nodes.segment_models import Segment


def register_three_zones(below: Path) -> list[Drive]:
    """The default cluster: three zones with a node of four drives each, on one disk."""
    for number in (1, 2, 3):
        register_node(
            zone=f"zone-{number}",
            name=f"node-{number}",
            address=f"http://127.0.0.1:{9100 + number}",
            socket=below / f"node-{number}.sock",
            drives=[below / f"node-{number}" / f"drive-{n}" for n in range(1, 5)],
        )
    return list(Drive.objects.order_by("node__name", "path"))


def store_coded(*placed: list[int]) -> None:
    """Segments 1, 2, ... with their shards on these drives."""
    for number, drives in enumerate(placed, start=1):
        Segment.objects.create(
            id=UUID(int=number),
            storage_policy="ec-6-3",
            layout="coded",
            state="stored",
            size=10,
            drives=drives,
            cell_size=4096,
        )


def record_journal(drives: list[Drive]) -> None:
    """As if the journal had a snapshot on these drives."""
    statements.changed("DELETE FROM journal_state; DELETE FROM journal_placement")
    statements.changed(
        "INSERT INTO journal_state (lineage, origin, number, snapshot)"
        " VALUES (gen_random_uuid(), journal_origin(), 1, 1)"
    )
    journal_placement.add("snap", [drive.pk for drive in drives], 1)
