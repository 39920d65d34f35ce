"""A backup destination in memory, with made-up backups and WAL."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import msgspec

from objstore_core.base.config import config
from objstore_features.backup import catalog, names, retention
from objstore_features.backup.destinations.base import Destination
from objstore_features.backup.names import WalRange

START = datetime(2026, 3, 1, tzinfo=UTC)
CHAIN = "20260301t000000z000001"


def at(hours):
    return START + timedelta(hours=hours)


class Memory(Destination):
    description = "memory"

    def __init__(self):
        super().__init__()
        self.files = {}

    def names(self):
        return set(self.files)

    def put(self, name, file):
        self.files[name] = file

    def get(self, name):
        return self.files[name]

    def delete(self, name):
        del self.files[name]

    def backup(self, hour, *, passed=True, timeline=1, ahead_h=0):
        """WAL grows by 100 bytes an hour, and a backup needs 50 of them."""
        backup_id = names.id_prefix(at(hour + ahead_h)) + "abcdef"
        manifest = catalog.Manifest(
            id=backup_id,
            started=at(hour + ahead_h),
            finished=at(hour + ahead_h + 0.5),
            parts=1,
            size_bytes=4,
            stored_bytes=self.write(names.part(backup_id, 0), b"data"),
            postgresql=16,
            user="objstore",
            database="objstore",
            chain=CHAIN,
            timeline=timeline,
            start_lsn=hour * 100,
            end_lsn=hour * 100 + 50,
            segment_bytes=16 << 20,
        )
        self.write(names.info(backup_id), msgspec.json.encode(manifest))
        if passed is not None:
            self.write(names.test_result(backup_id, at(hour + ahead_h + 0.6), passed=passed), b"")
        return backup_id

    def wal(self, *hours, timeline=1, ahead_h=0):
        for hour in hours:
            one = WalRange(
                CHAIN, timeline, hour * 100, hour * 100 + 100, at(hour + ahead_h + 1), True
            )
            self.write(one.name, bytes(100))

    def expire(self, now, **settings):
        wanted = replace(config().backup, **settings)
        for name in retention.expired(catalog.read(self), wanted, now, CHAIN):
            self.delete(name)
        return [entry.id for entry in catalog.read(self).entries]
