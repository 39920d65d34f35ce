"""A reader and a writer of segments on the drives in memory that jobs use."""

from types import SimpleNamespace

from objects.metadata.found import locations_of
from objstore_core.base.config import config
from objstore_core.base.db.pools import Lanes
from objstore_core.base.io import bridge
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from storage_nodes.models import Segment
from storage_nodes.segment_rows import SegmentRows
from storage_nodes.segments import Segments
from tests.support.drives import SealedPack, ask
from tests.support.work import perform
from workers.handlers.segments.encode import encode

LENGTHS = [1, 4096, 65_536, 65_537, 400_000]


class Bench:
    """A gateway's segments on the workers' drives."""

    def __init__(self, drives):
        self.drives, self.lanes = drives, Lanes(config().database)
        fleet = SimpleNamespace(
            cluster=drives.cluster, healthy=drives.writable, store=drives.everything.get
        )
        rows = SegmentRows(self.lanes, self.lanes, owner="test", lease_s=60)
        self.segments = Segments(rows, fleet, config())

    def pack(self, policy="ec-6-3", lengths=LENGTHS, is_text=True, seed=1):
        pack = SealedPack(self.drives, lengths, policy=policy, is_text=is_text, seed=seed)
        if policy == "rep-1":
            Segment.objects.filter(pk=pack.id).update(drives=[1], confirmed=None)
        perform(encode, pack.id)
        return pack

    def upload(self, body, policy):
        """A large body, in a segment of its own."""
        version, writer = new_id(), bridge.run(self.segments.write(policy, "strict"))
        bridge.run(writer.feed(body))
        for position, one in enumerate(bridge.run(writer.finish())):
            self.commit(version, position, one)
        return version

    def commit(self, version, position, one):
        ask("SELECT segments_stored(%s)", [one.segment_id])
        statements.changed(
            'INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip,'
            " length) VALUES (%s, %s, %s, %s, %s, 0, %s)",
            *(version, position, one.segment_id, one.offset, one.record_size, one.length),
        )

    def stream(self, version, start, stop):
        async def locate():
            return locations_of(
                (await self.lanes.fetch("misc", "SELECT locate(%s)", [version]))[0][0]
            )

        return self.segments.stream(bridge.run(locate()), start, stop, locate)

    def assert_reads(self, payloads):
        for version, body in payloads.items():
            for _ in ("cold", "with open shards"):
                assert bridge.run(self.segments.read(place(version), 0, len(body))) == body


def place(version):
    return locations_of(statements.one("SELECT locate(%s)", version))[0]
