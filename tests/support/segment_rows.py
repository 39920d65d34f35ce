"""The rows of segments in a real database, asked by two owners; what follows from what they do."""

from uuid import UUID

from objstore_core.base.config import Config
from objstore_core.base.db.pools import Lanes
from objstore_core.base.names import new_id
from storage_nodes.segment_rows import SegmentRows


class Bench:
    def __init__(self, url: str) -> None:
        settings = Config.from_env({"DATABASE_URL": url}).database
        self.lanes = Lanes(settings)
        self.rows = SegmentRows(self.lanes, self.lanes, owner="me", lease_s=30)
        self.other = SegmentRows(self.lanes, self.lanes, owner="somebody else", lease_s=30)

    async def pack(self, *drives: int, policy: str = "ec-6-3") -> UUID:
        segment_id = new_id()
        await self.rows.open_pack(segment_id, policy, drives or (1, 2, 3))
        return segment_id

    async def own(self, *drives: int) -> UUID:
        segment_id = new_id()
        await self.rows.open_own(segment_id, "ec-2-1", drives or (1, 2, 3), 131072)
        return segment_id

    async def ask(self, sql: str, *params: object) -> list[tuple[object, ...]]:
        return await self.lanes.fetch("misc", sql, params)

    async def admit(self, *asked: tuple[UUID, int, str]) -> object:
        ids, epochs, kinds = zip(*asked, strict=True)
        rows = await self.ask(
            "SELECT segments_admit(%s, %s::int[], %s)", list(ids), list(epochs), list(kinds)
        )
        return rows[0][0]

    async def referable(self, *ids: UUID) -> object:
        return (await self.ask("SELECT segments_referable(%s)", list(ids)))[0][0]

    async def committed(self, *ids: UUID) -> None:
        await self.ask("SELECT segments_stored(%s)", list(ids))

    async def state(self, segment_id: UUID) -> object:
        return (await self.ask("SELECT state FROM segment WHERE id = %s", segment_id))[0][0]

    async def owed(self, segment_id: UUID) -> list[object]:
        rows = await self.ask(
            "SELECT family FROM job WHERE subject = %s ORDER BY family", str(segment_id)
        )
        return [family for (family,) in rows]

    async def broken(self, segment_id: UUID) -> list[tuple[object, ...]]:
        return await self.ask(
            "SELECT index, state FROM segment_shard WHERE segment_id = %s ORDER BY index",
            segment_id,
        )
