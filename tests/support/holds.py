"""A drive that has, or may have, data that the database lacks."""

from contextlib import contextmanager
from uuid import uuid4

from storage_nodes.models import Drive, DriveCoverage, Node, Zone


@contextmanager
def held(state="ahead"):
    zone = Zone.objects.create(name="in doubt")
    node = Node.objects.create(id=uuid4(), name="in doubt", zone=zone)
    drive = Drive.objects.create(id=9999, uuid=uuid4(), node=node)
    coverage = DriveCoverage.objects.create(drive=drive, state=state)
    try:
        yield
    finally:
        for row in (coverage, drive, node, zone):
            row.delete()
