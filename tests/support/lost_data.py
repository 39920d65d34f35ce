"""A segment that is damaged beyond its redundancy, and the jobs that deal with it."""

import asyncio
import errno
import os
from contextlib import suppress
from functools import partial
from random import Random

from objstore_compat.memory_store import MemoryShardReader
from objstore_core.base.config import override
from objstore_core.base.errors import DataLost, ShardCorrupt
from objstore_core.base.io import bridge
from objstore_core.base.names import new_id
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import NotYet
from storage_nodes.cluster import compression
from storage_nodes.cluster.balance import Move
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import layouts
from tests.support.drives import ask, forget
from tests.support.job_bench import Bench, place
from tests.support.work import Claim, perform, rounds_of
from workers.handlers.integrity.repair import repair
from workers.handlers.integrity.scrub import scrub
from workers.handlers.placement.moves import move_shard
from workers.handlers.segments.collect import collect
from workers.handlers.segments.compress import compress

SECTOR, BLOCK = 4096, 65_536


class Damaged(Bench):
    """One segment, and the bodies of the versions in it."""

    def fill(self, kind, lengths=(20_000,) * 20):
        pack = self.pack(kind.split()[0], lengths)
        self.bodies = dict(pack.payloads)
        for unused in (2, 3) if kind.startswith("rep-1") else ():
            self.drives.everything[unused].shards.clear()
        self.settle(kind)

    def fill_raw(self, kind):
        """Six versions that share a coded segment without records."""
        body = Random(1).randbytes(900_000).hex().encode()
        whole = self.upload(body, "ec-2-2")
        starts = range(0, len(body), 300_000)
        self.bodies = {self.copy(whole, at, 300_000): body[at : at + 300_000] for at in starts}
        forget(whole)
        self.settle(kind)

    def fill_together(self, size):
        """Concurrent uploads that share a coded segment."""
        bodies = {new_id(): Random(seed).randbytes(size) for seed in range(16)}

        async def append_all():
            append = partial(self.segments.append, "ec-2-2", "strict")
            written = await asyncio.gather(*(append(one, [bodies[one]]) for one in bodies))
            for one in written:
                one.settle()
            return written

        self.bodies = {}
        for version, one in zip(bodies, bridge.run(append_all()), strict=True):
            if one.kind == "shared":
                self.commit(version, 0, one)
                self.bodies[version] = bodies[version]

    def copy(self, version, start, length):
        one = place(version)
        offset, skip = (one.offset, start) if one.record_size else (one.offset + start, 0)
        return ask(
            'INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip,'
            " length) VALUES (%s, 0, %s, %s, %s, %s, %s) RETURNING version_id",
            *(new_id(), one.segment_id, offset, one.record_size, skip, length),
        )[0][0]

    def settle(self, kind):
        if "compressed" in kind:
            compression.change(True, actor="test")
            perform(compress)
            assert self.row.stored_size
        rounds_of(collect, 2)

    @property
    def row(self):
        return layouts.segment(place(next(iter(self.bodies))).segment_id)

    def files(self):
        """One more than the policy can do without."""
        row = self.row
        indexes = [0, *range(row.rules.needed, len(row.drives))]
        return [self.drives.file(row.drives[at], row.id, row.epoch, at) for at in indexes]

    def spoil(self, at=HEADER_SIZE + 6 * SECTOR, length=SECTOR):
        for seed, file in enumerate(self.files()):
            start = at % len(file)
            file[start : start + length] = Random(seed).randbytes(length)

    def unreadable(self):
        found = set()
        self.segments.shards.forget_drives(self.drives.everything)
        for version, body in self.bodies.items():
            try:
                assert bridge.run(self.segments.read(place(version), 0, len(body))) == body
            except DataLost:
                found.add(version)
        bridge.run(self.segments.damage.close())
        return found

    def maintain(self):
        with override(jobs={"scrub_rate": 1 << 40}):
            perform(scrub, full=True)
        run_repairs()

    def delete(self, versions):
        for version in list(versions):
            forget(version)
            del self.bodies[version]


def pass_comparison(*_):
    ask(
        "INSERT INTO metadata_check (compared) VALUES (clock_timestamp())"
        " ON CONFLICT (single) DO UPDATE SET compared = excluded.compared RETURNING 1"
    )


def drain_shard(bench):
    spare = max(bench.drives.everything.keys() - set(bench.row.drives))
    return move_shard(bench.row, Move(index=0, drive=spare, reason="drain"), bench.drives, Claim())


def remove_file(bench, index):
    row = bench.row
    del bench.drives.everything[row.drives[index]].shards[ShardName(row.id, row.epoch, index)]


def run_repairs():
    for job in Job.objects.filter(family="repair"):
        for _ in range(2):
            with suppress(NotYet):
                perform(repair, job.subject, **job.detail)
                job.delete()
                break


def recorded():
    return {version for (version,) in ask("SELECT version_id FROM lost_extents()")}


def fail_reads(monkeypatch, file, start, stop, number=errno.EIO):
    real = MemoryShardReader.read_now

    def read_now(self, offset, length):
        if self._held is file and offset < stop and start < offset + length:
            raise ShardCorrupt(f"The drive cannot read the shard: {os.strerror(number)}.")
        return real(self, offset, length)

    monkeypatch.setattr(MemoryShardReader, "read_now", read_now)
