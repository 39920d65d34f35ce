"""Takes a volume's buckets, versions, settings and identities into a new store's database.

It runs before the store serves. Each batch commits together with its position.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import asdict
from datetime import UTC, datetime
from functools import cache
from typing import Any
from uuid import UUID

import orjson
from django.db import connections, transaction

from buckets import control, default_policy
from buckets.configuration.encryption import SSE_KMS
from buckets.values import BucketView
from objects.metadata import version_aliases
from objects.values.chunks import stored_size
from objects.values.envelope import Envelope
from objects.values.tier_state import Tiering
from objstore_core.base import clock, failpoints
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.kms import control as kms
from objstore_core.kms.models import KmsKey
from objstore_core.kms.names import DEFAULT_KEY, name_of
from objstore_core.kms.providers.base import provider
from objstore_core.tenants import accounts, audit
from objstore_core.tenants.iam.actors import Actor
from objstore_features.events import importing as notifications
from objstore_features.importing import encryption, quotas, settings
from objstore_features.importing.findings import SETTING
from objstore_features.importing.identities import IdentityImporter
from objstore_features.minio_volume.versions import Encryption
from objstore_features.minio_volume.volume import Volume
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.models import Import, ImportedIdentity, MinioVolume, Remote
from objstore_features.switching import identities, redundancy, survey
from objstore_features.switching.configuration import Configuration
from objstore_features.switching.folders import State
from objstore_features.switching.versions import Described

ACTOR = "switch from MinIO"
BATCH_ROWS = 500
SAVED = failpoints.declare(
    "switch.saved", point="switch", doc="A batch of MinIO's keys is committed."
)

_DEFAULTS: dict[str, Any] = {
    "headers": {},
    "metadata": {},
    "tags": {},
    "storage_class": "STANDARD",
    "lock_hold": False,
}
_INSERT = """
INSERT INTO usage_delta
SELECT %s, sum(bytes), sum(objects), sum(versions)
  FROM jsonb_populate_recordset(NULL::version, %s::jsonb) made, insert_replica(made, '[]')
HAVING count(*) > 0
"""


class Intake:
    """Call `objects`, and then `finish`. Both can be repeated after an interruption."""

    def __init__(self, row: MinioVolume, volume: Volume, progress: Callable[[str], None]) -> None:
        self._row, self._volume, self._progress = row, volume, progress
        self._tenant = accounts.find_tenant(config().cluster.tenant)
        self.totals, self.report = survey.Totals(**row.totals), Report(**row.report)
        self._kms_key = cache(self._find_kms_key)
        self._saving: Future[None] | None = None

    def objects(self) -> None:
        """The database inserts one batch while the next is read."""
        begun, after = (os.fsdecode(bytes.fromhex(one)) for one in self._row.position or ("", ""))
        if not begun and (stronger := redundancy.default_for(self._volume)):
            default_policy.change(stronger, actor=ACTOR)
        names = survey.bucket_names(self._volume)
        self.totals.buckets = sum(map(survey.is_allowed, names))
        with ThreadPoolExecutor(1) as writer:
            try:
                for name in (one for one in names if one >= begun):
                    self._bucket(writer, name, after if name == begun else "")
                if self._saving:
                    self._saving.result()
            finally:
                writer.submit(connections.close_all)

    def finish(self) -> None:
        """Settings come last, so that no event or quota concerns the versions."""
        row, volume, report = self._row, self._volume, self.report
        self._progress("carrying over settings and identities")
        survey.note_leftovers(volume, report)
        configuration = Configuration(volume)
        self.totals.variables = configuration.variables()
        configuration.carry(Actor(self._tenant, ACTOR), report)
        remote = Remote(id=row.id, access_key=config().cluster.access_key or "minioadmin")
        export = identities.read(volume, report)
        for _ in IdentityImporter(
            Import(tenant=self._tenant, remote=remote), export, report
        ).steps():
            pass
        for name in filter(survey.is_allowed, survey.bucket_names(volume)):
            client, bucket = survey.client_of(volume, name), control.get(name)
            found = [(SETTING, ": ".join(one)) for one in settings.carry(client, bucket, ACTOR)]
            found += notifications.carry(client, bucket, ACTOR, is_dry=False)
            found += quotas.carry(client, bucket, ACTOR, is_dry=False)
            for problem, detail in found:
                report.add(problem, bucket=name, detail=detail)
        self.totals.include(survey.digest_of_settings(volume))
        row.state, row.position = State.SERVING, None
        row.totals, row.report = asdict(self.totals), asdict(report)
        with transaction.atomic():
            ImportedIdentity.objects.filter(remote_id=row.id).delete()
            row.save()
            audit.record(ACTOR, "volume.switch", str(row.id), versions=self.totals.versions)

    def _bucket(self, writer: ThreadPoolExecutor, name: str, after: str) -> None:
        bucket = self._create(name) if survey.is_allowed(name) else None
        rows: list[dict[str, Any]] = []
        weight = 0
        for key in self._volume.walk(name, after):
            for number, one in enumerate(self.totals.count(key, self.report).versions):
                assert bucket is not None
                if not bucket.versioning and (one.id != "null" or one.columns["is_marker"]):
                    control.set_versioning(bucket.id, "Suspended", actor=ACTOR)
                    bucket = control.get(name)
                rows.append(self._columns(bucket, key.name, one, number))
                weight += 1 + len(one.columns.get("parts", ())) // 20
            after = key.name
            if weight >= BATCH_ROWS:
                self._submit(writer, rows, name, after)
                rows, weight = [], 0
        self._submit(writer, rows, name, after)

    def _submit(
        self, writer: ThreadPoolExecutor, rows: list[dict[str, Any]], *position: str
    ) -> None:
        if self._saving:
            self._saving.result()
        state = {
            "position": [os.fsencode(name).hex() for name in position],
            "totals": asdict(self.totals),
            "report": asdict(self.report),
        }
        self._saving = writer.submit(_save, rows, state)
        self._progress(f"took in {self.totals}")

    def _create(self, name: str) -> BucketView:
        client, record = survey.client_of(self._volume, name), self._volume.bucket_settings(name)
        created_ns = record.created_ns if record else None
        created = datetime.fromtimestamp(created_ns // 1000 / 1e6, UTC) if created_ns else None
        bucket = control.create(
            self._tenant.id, name, region=config().s3.region, actor=ACTOR, created=created
        )
        versioning = settings.read(client, "get_bucket_versioning", name).get("Status")
        if versioning and not bucket.versioning:
            control.set_versioning(bucket.id, versioning, actor=ACTOR)
        settings.prepare(client, control.get(name), ACTOR)
        return control.get(name)

    def _columns(self, bucket: BucketView, key: str, one: Described, number: int) -> dict[str, Any]:
        """The id, time and ordinal are those that an import over S3 gives."""
        second, rest_ns = divmod(max(0, one.modified_ns), 10**9)
        source_id = one.id if bucket.versioning else ""
        digest = version_aliases.digest(bucket.id, key, source_id, one.columns["etag"])
        row = _DEFAULTS | one.columns
        row |= {
            "id": UUID(bytes=(second * 1000 + rest_ns // 10**6).to_bytes(6) + digest),
            "bucket_id": bucket.id,
            "key": key,
            "is_null": one.id == "null",
            "storage_policy": "" if row["is_marker"] else bucket.storage_policy,
            "last_modified": datetime.fromtimestamp(second, UTC),
            "ordinal": rest_ns // 10**6 * 10**9 + number,
        }
        if row["lock_hold"]:
            row["hold_changed_at"] = clock.now()
        if one.label:
            row["tiering"] = Tiering(
                source=f"{bucket.name}/{key}", source_version=one.label
            ).to_json()
        if one.encryption:
            row["encryption"] = self._envelope(one.encryption, row["size"]).to_json()
        return row

    def _envelope(self, theirs: Encryption, size: int) -> Envelope:
        """A new data key, under which the bytes are encrypted as they leave MinIO's files."""
        is_kms = theirs.algorithm == SSE_KMS
        key = self._kms_key(theirs.key_name if is_kms else DEFAULT_KEY)
        kind, reference = key.versions[-1]
        return Envelope(
            theirs.algorithm,
            os.urandom(16).hex(),
            provider(kind).wrap(reference, os.urandom(32)),
            key.name,
            key.version,
            key_id=f"arn:aws:kms:{key.name}" if is_kms else None,
            context=theirs.context if is_kms else None,
            stored_size=stored_size(size),
        )

    def _find_kms_key(self, name: str) -> KmsKey:
        kms.ensure_default()
        if name == config().kms.implied_key and not KmsKey.objects.filter(name=name).exists():
            return kms.create(name, actor=ACTOR)  # for all tenants
        return kms.find(name_of(encryption.key_for(name, self._tenant.id)) or DEFAULT_KEY)


def _save(rows: list[dict[str, Any]], state: dict[str, Any]) -> None:
    with transaction.atomic():
        # The plans are made while the table is empty.
        statements.changed("SET LOCAL enable_seqscan = off")
        if rows:
            statements.changed(_INSERT, rows[0]["bucket_id"], orjson.dumps(rows).decode())
        MinioVolume.objects.update(**state)
    SAVED.hit()
