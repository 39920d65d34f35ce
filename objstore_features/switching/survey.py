"""Reads all of a volume's metadata without a database, and says what a switch would do."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path
from uuid import UUID

from buckets.values import BucketView
from objstore_core.base import clock
from objstore_core.base.complaint import Complaint
from objstore_core.base.errors import StoreError
from objstore_core.base.io import strict_paths
from objstore_core.base.names import RESERVED_BUCKETS, is_bucket_name
from objstore_core.base.wording import counted
from objstore_core.tenants.minio.translation import translate
from objstore_features.importing import settings
from objstore_features.importing.findings import IDENTITY, NOTE, SETTING
from objstore_features.minio_volume.drives import REMEDY, SYSTEM_BUCKET
from objstore_features.minio_volume.errors import Reason, Unreadable, VolumeRefused
from objstore_features.minio_volume.keys import Key
from objstore_features.minio_volume.versions import Version
from objstore_features.minio_volume.volume import Volume
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.peers.remote_client import BadAnswer
from objstore_features.switching import identities, versions
from objstore_features.switching.bucket_client import BucketClient
from objstore_features.switching.configuration import Configuration
from objstore_features.switching.versions import DescribedKey, printable
from storage_nodes.cluster.status_text import size_text

UNREADABLE = "unreadable"
# A running MinIO can read these, so consent to lose them is not offered.
_REFUSED = {
    Reason.OLD_FORMAT: REMEDY,
    Reason.UNKNOWN_FORMAT: REMEDY,
    Reason.KES: REMEDY,
    Reason.KEY_MISSING: "Set the variables that MinIO had.",
    Reason.DRIVE_ERROR: "Check the disk and the permissions.",
}


@dataclass
class Totals:
    """`digest` covers all that clients can change, and `newest_ns` is the last version's time."""

    buckets: int = 0
    versions: int = 0
    size_bytes: int = 0
    unreadable: int = 0
    newest_ns: int = 0
    digest: str = "0"
    # What MinIO's shards take, with small objects at their full size: packs are compressed too.
    raw_bytes: int = 0
    least_parity: int | None = None
    # MinIO's stored settings, which must outlive its drives and any one home.
    variables: dict[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        amounts = f"{counted(self.versions, 'version')} ({size_text(self.size_bytes)})"
        return f"{amounts} in {counted(self.buckets, 'bucket')}"

    def include(self, digest: int) -> None:
        self.digest = f"{(int(self.digest, 16) + digest) % (1 << 128):x}"

    def count(self, key: Key, report: Report) -> DescribedKey:
        """Add a key. Raises `Complaint` if it rules out a switch."""
        for problem in key.problems:
            if remedy := _REFUSED.get(problem.reason):
                path = printable(versions.path_of(key))
                raise Complaint(f"{path} cannot be read. {problem} {remedy}")
        described, where = versions.describe(key), where_is(key)
        if versions.is_stray(key):
            report.add(NOTE, **where, detail="This file is no object, and is left alone.")
        for version_id, why in described.unreadable:
            report.add(UNREADABLE, **where, version=version_id, detail=printable(why))
        for one in described.versions:
            self.size_bytes += one.columns["size"]
            self.newest_ns = max(self.newest_ns, one.modified_ns)
        self.raw_bytes += sum(map(_raw_bytes, key.versions))
        for parity in (one.parity_shards for one in key.versions if one.size_bytes):
            if self.least_parity is None or parity < self.least_parity:
                self.least_parity = parity
        self.versions += len(described.versions)
        self.unreadable += len(described.unreadable)
        self.include(versions.digest_of(key))
        return described

    def require_consent(self, accepted: int) -> None:
        if self.unreadable > accepted:
            raise Complaint(
                f"{counted(self.unreadable, 'version')} on MinIO's volume cannot be read here."
                " Copy what you need with MinIO first, or start with `--accept-unreadable"
                f" {self.unreadable}`. Requests for them then fail, and their files are kept."
            )


@contextmanager
def refusing() -> Iterator[None]:
    """Turns the reader's errors into a `Complaint`."""
    try:
        yield
    except VolumeRefused as error:
        raise Complaint(f"MinIO's volume is refused ({error.refusal}). {error}") from None
    except (Unreadable, BadAnswer) as error:
        raise Complaint(f"MinIO's volume cannot be read. {error} {REMEDY}") from None


def where_is(key: Key) -> dict[str, str]:
    return {"bucket": printable(key.bucket), "key": printable(key.name)}


def line_of(finding: dict[str, str]) -> str:
    """A finding of a `Report` for people."""
    place = "/".join(filter(None, (finding.get("bucket"), finding.get("key"))))
    if finding.get("version") not in (None, "", "null"):
        place += f" (version {finding['version']})"
    return ": ".join(filter(None, (finding["problem"], place, printable(finding["detail"]))))


def bucket_names(volume: Volume) -> list[str]:
    return [one.name for one in volume.buckets() if not one.is_outvoted]


def is_allowed(bucket: str) -> bool:
    return is_bucket_name(bucket) and bucket not in RESERVED_BUCKETS


def client_of(volume: Volume, bucket: str) -> BucketClient:
    try:
        record = volume.bucket_settings(bucket)
    except Unreadable as problem:
        raise Complaint(f"The settings of {bucket} cannot be read. {problem} {REMEDY}") from None
    return BucketClient(record.documents if record else {})


def digest_of_settings(volume: Volume) -> int:
    """Secrets are included only as a few bits, so that the digest allows no guessing."""
    export = asdict(identities.read(volume, Report()))
    del export["external"]  # a log-in adds to it
    export["ldap_mappings"] = {name: sorted(one) for name, one in export["ldap_mappings"].items()}
    export["ldap_keys"] = sorted(export["ldap_keys"])
    for holder in (*export["users"].values(), *export["service_accounts"].values()):
        holder["secret"] = versions.digest(holder["secret"]) % (1 << 16)
    return versions.digest(export) + sum(
        versions.digest(name, sorted(client_of(volume, name).documents.items()))
        for name in bucket_names(volume)
    )


def walk(volume: Volume, report: Report, progress: Callable[[str], None]) -> Totals:
    """Count everything. Raises `Complaint` at the first object that rules out a switch."""
    totals = Totals()
    for name in bucket_names(volume):
        totals.buckets += is_allowed(name)
        for number, key in enumerate(volume.walk(name)):
            totals.count(key, report)
            if number % 1000 == 0:
                progress(f"checked {totals}")
    totals.include(digest_of_settings(volume))
    return totals


def note_leftovers(volume: Volume, report: Report) -> None:
    """What no walk of the buckets meets."""
    if missing := len(volume.layout.missing_drives):
        report.add(NOTE, detail=f"The volume lacks {counted(missing, 'drive')}.")
    for bucket in volume.buckets():
        name = printable(bucket.name)
        if bucket.is_outvoted:
            report.add(NOTE, bucket=name, detail="Most drives lack it, so it counts as deleted.")
        elif not is_allowed(bucket.name):
            report.add(SETTING, bucket=name, detail="No bucket can have this name here.")
        else:
            for document in client_of(volume, name).unknown_documents:
                report.add(SETTING, bucket=name, detail=f"{document:.100} is not understood.")
    folders = (drive.root / SYSTEM_BUCKET / "multipart" for drive in volume.layout.drives)
    if uploads := {
        path.parent.name for one in folders for path in strict_paths.glob(one, "*/*/xl.meta")
    }:
        report.add(NOTE, detail=f"Unfinished uploads must be started again: {len(uploads)}.")


def preview(volume: Volume, report: Report) -> str:
    """Report the settings and rights that would be left out, and count the identities."""
    note_leftovers(volume, report)
    sections = Configuration(volume).supported(report)
    for name in filter(is_allowed, bucket_names(volume)):
        for setting, why in settings.preview(client_of(volume, name), _imagined(name)):
            report.add(SETTING, bucket=name, detail=f"{setting}: {why}")
    export = identities.read(volume, report)
    for name, text in export.policies.items():
        try:
            losses = [str(one) for one in translate(text).findings if one.is_loss]
        except StoreError as error:
            losses = [error.message]
        for loss in losses:
            report.add(IDENTITY, detail=f"policy {name!r:.140}: {loss}")
    return (
        f"{counted(len(export.users), 'user')}, {counted(len(export.groups), 'group')},"
        f" {counted(len(export.service_accounts), 'service account')} and"
        f" {counted(len(sections), 'configured service')}"
    )


def require_room(home: Path, totals: Totals) -> None:
    """For the rows, their indexes, their changes and the first snapshot."""
    space = os.statvfs(next(path for path in (home, *home.parents) if strict_paths.exists(path)))
    if space.f_bavail * space.f_frsize < (needed := (64 << 20) + 3000 * totals.versions):
        raise Complaint(
            f"The database needs about {size_text(needed)} in {home}. Free that much, or put it"
            " on another disk with `--home DIRECTORY`."
        )


def _raw_bytes(version: Version) -> int:
    size = version.size_bytes
    size = version.stored_bytes if size > 1 << 20 else size
    return size + size * version.parity_shards // max(1, version.data_shards)


def _imagined(name: str) -> BucketView:
    nobody = UUID(int=0)
    return BucketView(
        id=nobody, name=name, tenant_id=nobody, account_id="", canonical_id="", display_name="",
        region="", versioning="", storage_policy="rep-1", ack="fast", object_lock=False,
        documents={}, created=clock.now(), revision=0,
    )  # fmt: skip
