"""A seeded campaign on three cells under automatic failover, while a client keeps working.

Each seed has buckets of its own, so many can follow each other on the same cells.
"""

import difflib
import random
import threading
import time
from contextlib import contextmanager, suppress

import psycopg

from tests.support.cell_model import Model
from tests.support.cells import REGIONS, blocked, isolated, joined_cells
from tests.support.local_store import SMALL, wait_for

SETTINGS = SMALL | {"OBJSTORE_JOBS_POLL_S": "0.5", "OBJSTORE_LIFECYCLE_DAY_S": "48"}
# A seed has one episode of each group. Those of the first take a cell away for longer.
LONG = ("isolation", "kill", "restore_to", "rebuild", "snapshot", "one_way_isolation", "restore")
SHORT = ("move", "one_way_cut", "failover", "move_under_cut", "rotation")

_WRITABLE = """
SELECT name FROM bucket b WHERE name = ANY (%s) AND namespace_may_write(id)
   AND NOT EXISTS (SELECT FROM bucket_document WHERE bucket_id = b.id AND kind = 'cell_role')
"""
_COPY = """
SELECT to_json(one)::text FROM (
    SELECT key, rank, v.id, is_latest, is_marker, etag, tags, lock_hold, last_modified,
           superseded_at
    FROM version v JOIN bucket b ON b.id = v.bucket_id WHERE b.name = %s) one
ORDER BY key, rank
"""
_UNSETTLED = """
SELECT bucket_name, cell, purpose, state, last_error FROM namespace_mirror m
WHERE bucket_name = ANY (%s) AND (purpose <> 'standby' OR state <> 'following' OR leased = ''
   OR scan IS NOT NULL OR EXISTS (SELECT FROM namespace_pending WHERE mirror_id = m.id))
"""
_EXPIRY = {
    "Status": "Enabled",
    "Filter": {"Tag": {"Key": "temporary", "Value": "yes"}},
    "Expiration": {"Date": "2020-01-01T00:00:00Z"},
}


@contextmanager
def three_cells():
    with joined_cells(SETTINGS, REGIONS) as cells:
        cells[0].store.manage("namespace", "set", "--auto-failover", "on")
        yield cells


def episodes_of(seed):
    """Consecutive seeds go through every pair of episodes."""
    chosen = [LONG[seed % len(LONG)], SHORT[seed % len(SHORT)]]
    random.Random(seed).shuffle(chosen)
    return chosen


def writable_at(cell, buckets):
    with suppress(psycopg.Error, OSError, KeyError):
        return {name for (name,) in cell.sql(_WRITABLE, list(buckets))}
    return set()


def _difference(bucket, home, standby):
    """The versions that differ, with their neighbours; empty if none does."""
    copies = ([row for (row,) in cell.sql(_COPY, bucket)] for cell in (home, standby))
    return "\n".join(difflib.unified_diff(*copies, home.name, standby.name, lineterm=""))


class Campaign:
    def __init__(self, cells, seed):
        self.cells, self.random = cells, random.Random(seed)
        self._is_over, self._turn, self._faults = threading.Event(), threading.Lock(), []
        self.buckets = []
        self.settle()
        pairs = [self.random.sample(cells, 2) for _ in range(2)]
        self.protected = [home.bucket(ObjectLockEnabledForBucket=True) for home, _ in pairs]
        for bucket, (home, standby) in zip(self.protected, pairs, strict=True):
            rules = {"Rules": [_EXPIRY]}
            home.s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration=rules)
            home.rest("PUT", f"buckets/{bucket}/standby", json={"cell": standby.name})
        self.plain = self.random.choice(cells).bucket(versioned=True)
        self.buckets = [*self.protected, self.plain]
        self.model = Model(cells, self.buckets, self.protected, random.Random(f"client {seed}"))

    def run(self, episodes):
        """Returns how many requests of each kind were acknowledged."""
        self.settle()
        threads = [threading.Thread(target=work) for work in (self._work, self._watch_homes)]
        for thread in threads:
            thread.start()
        try:
            for name in episodes:
                self.let_clients_work()
                getattr(self, name)()
                self.let_clients_work()
                with self._turn:
                    self.settle()
        finally:
            self._is_over.set()
            for thread in threads:
                thread.join()
        assert not self._faults, self._faults
        self.settle()
        self.model.check()
        self._clean_up()
        return dict(self.model.acknowledged)

    def isolation(self):
        cell, others = self._victim()
        with self._unsent_writes(cell), isolated(cell, others):
            self._wait_for_takeover(cell, others)

    def one_way_isolation(self):
        """The cell reaches nobody, but the others reach it."""
        cell, others = self._victim()
        with blocked(*((cell, one) for one in others)):
            self._pass(20)

    def kill(self):
        cell, others = self._victim()
        with self._unsent_writes(cell):
            cell.store.kill_everything()
        self._wait_for_takeover(cell, others)
        cell.start()

    def restore(self):
        cell, _ = self._victim()
        cell.back_up()
        self.let_clients_work()
        cell.restore()

    def restore_to(self):
        cell, _ = self._victim()
        cell.store.manage("backup", "create")
        with self._turn:
            moment = cell.sql("SELECT clock_timestamp() FROM pg_sleep(1)")[0][0].isoformat()
            self.model.remember_now()
        self.let_clients_work()
        if self.random.random() < 0.5:
            self.move(self.plain)
        is_home = self.home_of(self.plain) is cell
        said = cell.restore("--to", moment, then=lambda said: self._read_report(said, is_home))
        assert "Unreadable" not in said, said

    def rebuild(self):
        self._victim()[0].rebuild()

    def snapshot(self):
        cell, _ = self._victim()
        with cell.snapshot(before=self.model.remember_now):
            self.let_clients_work()
            # What a standby has not got yet would be gone without a trace.
            self._turn.acquire()
            self.settle()
        try:
            cell.wait(lambda: "came back with an earlier state" in cell.problems(), "the report")
            if self.plain in cell.problems():
                self.model.went_back(self.plain)
        finally:
            self._turn.release()

    def move(self, bucket=None):
        bucket = bucket or self.random.choice(self.buckets)
        target = self._start_move(bucket)
        target.wait(lambda: target.role(bucket) == "", "the move")

    def move_under_cut(self):
        bucket = self.random.choice(self.buckets)
        home, target = self.home_of(bucket), self._start_move(bucket)
        time.sleep(self.random.random())
        with blocked((home, target), (target, home)):
            self._pass(4)

    def one_way_cut(self):
        with blocked(tuple(self.random.sample(self.cells, 2))):
            self._pass(5)

    def failover(self):
        """Of a cell that is running, and back again."""
        cell, others = self._victim()
        with self._unsent_writes(cell):
            others[0].operator.post(
                f"{others[0].console}/api/v1/namespace/cells/{cell.name}/failover"
            )
        with self._turn:
            self.settle()
        results = others[1].rest("POST", f"namespace/cells/{cell.name}/failback").json()["results"]
        assert not [one for one in results if one["error"] and one["bucket"] in self.buckets]

    def rotation(self):
        self.random.choice(self.cells).rest("POST", "namespace/rotate-secret")

    def home_of(self, bucket):
        return wait_for(
            lambda: next((cell for cell in self.cells if cell.role(bucket) == ""), None), "a home"
        )

    def let_clients_work(self):
        wanted = self.model.acknowledged.total() + 15
        wait_for(
            lambda: self.model.acknowledged.total() >= wanted, "requests", tail=self._unsettled
        )

    def settle(self):
        """Until every bucket has one home and an equal standby, and all cells agree."""

        def is_settled():
            time.sleep(0.5)
            return not self._unsettled()

        wait_for(is_settled, "the cells to settle", within_s=180, tail=self._unsettled)

    def _unsettled(self):
        by_name = {cell.name: cell for cell in self.cells}
        query = "SELECT name, cell, standby FROM namespace_bucket WHERE name = ANY (%s) ORDER BY 1"
        if left := [row for cell in self.cells for row in cell.sql(_UNSETTLED, self.buckets)]:
            return f"mirrors: {left}"
        state = """SELECT directory, term, position, is_rejoining,
                          EXISTS (SELECT FROM namespace_lease WHERE fenced_at IS NOT NULL),
                          CASE WHEN cell = directory THEN namespace_paused() ELSE '' END
                   FROM namespace, namespace_state"""
        views = [(*cell.sql(state)[0], cell.sql(query, self.buckets)) for cell in self.cells]
        if any(view != views[0] or any(view[3:6]) for view in views):
            return f"directories: {views}"
        for bucket, home, standby in views[0][-1]:
            roles = {cell.name: cell.role(bucket) for cell in self.cells}
            wanted = dict.fromkeys(by_name) | {home: ""} | ({standby: "standby"} if standby else {})
            if roles != wanted or bool(standby) != (bucket in self.protected):
                return f"{bucket}: {roles}, not {wanted}"
            if bucket not in writable_at(by_name[home], [bucket]):
                return f"{bucket} has no lease"
            if standby and (difference := _difference(bucket, by_name[home], by_name[standby])):
                return f"the copy of {bucket} in {standby} differs from its home:\n{difference}"
        return ""

    def _victim(self):
        """The home of a bucket with a standby, or else the directory."""
        directory = self.cells[0].sql("SELECT directory FROM namespace")[0][0]
        candidates = [*map(self.home_of, self.protected)]
        candidates += [cell for cell in self.cells if cell.name == directory]
        cell = self.random.choice(candidates)
        return cell, [one for one in self.cells if one is not cell]

    @contextmanager
    def _unsent_writes(self, cell):
        """An open transaction keeps the cell's changes from its standbys."""
        connection = psycopg.connect(cell.store.database_url)
        try:
            connection.execute("SELECT pg_current_xact_id()")
            self.let_clients_work()
            yield
        finally:
            connection.close()

    def _wait_for_takeover(self, cell, others):
        query = "SELECT FROM namespace WHERE directory <> %s"

        def has_taken_over():
            time.sleep(0.5)
            found = set().union(*(writable_at(one, self.protected) for one in others))
            return found == {*self.protected} and all(one.sql(query, cell.name) for one in others)

        wait_for(has_taken_over, "the failover", tail=lambda: [one.problems() for one in others])
        self.let_clients_work()

    def _start_move(self, bucket):
        home = self.home_of(bucket)
        target = self.random.choice([cell for cell in self.cells if cell is not home])
        home.rest("POST", f"buckets/{bucket}/move", json={"cell": target.name})
        return target

    def _read_report(self, said, is_home):
        """While the cell is stopped. Deletes are undone without being counted as a loss."""
        if is_home and f"{self.plain} stays as it is now" not in said:
            with self._turn:
                self.model.went_back(self.plain)

    def _pass(self, seconds):
        self._is_over.wait(seconds)

    def _work(self):
        while not self._is_over.wait(0.08):
            with self._turn:
                self.model.step()

    def _watch_homes(self):
        """A bucket that is writable in one cell before and after it is seen so in another."""
        while not self._is_over.wait(0.7):
            seen = {cell: writable_at(cell, self.protected) for cell in self.cells}
            for first, cell in enumerate(self.cells):
                for other in self.cells[first + 1 :]:
                    if (both := seen[cell] & seen[other]) and writable_at(cell, both):
                        self._faults.append(f"{both}: writable in {cell.name} and {other.name}")

    def _clean_up(self):
        """Later seeds should not have to compare and expire these buckets."""
        for bucket in self.protected:
            home = self.home_of(bucket)
            home.patient.delete_bucket_lifecycle(Bucket=bucket)
            home.rest("DELETE", f"buckets/{bucket}/standby")
        for cell in self.cells:
            cell.rest("DELETE", "namespace/notices")
        for key in self.model.keys:
            self.cells[0].operator.delete(f"{self.cells[0].console}/api/v1/access-keys/{key.id}")
