"""What every start does on MinIO's volume: finish the intake, and look for MinIO's later writes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn
from uuid import UUID

from buckets.models import Bucket
from objstore_core.base.complaint import Complaint
from objstore_core.base.config import config
from objstore_core.jobs.catalogue import CONVERT
from objstore_core.jobs.enqueue import enqueue
from objstore_core.kms.models import KmsKey
from objstore_core.kms.providers.base import SECRET, ProviderError, provider
from objstore_core.tenants import audit
from objstore_features.minio_volume.errors import Refusal, VolumeRefused
from objstore_features.minio_volume.volume import Volume
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.models import MinioVolume
from objstore_features.switching import folders, releases, survey
from objstore_features.switching.folders import State
from objstore_features.switching.intake import ACTOR, Intake
from objstore_features.switching.opening import opened

_MAX_SHOWN = 20


@dataclass(frozen=True, kw_only=True)
class Start:
    drives: Sequence[Path]
    accepted_unreadable: int = 0
    ignores_changes: bool = False
    say: Callable[[str], None]
    progress: Callable[[str], None]

    def run(self) -> None:
        """Raises `Complaint` if the store must not serve."""
        row = MinioVolume.objects.first()
        _require_secret()
        if row is not None and (variables := row.totals.get("variables")):
            folders.record_variables(config().home, variables)
        is_read = row is not None and row.state != State.READING
        if row is not None and row.state == State.CONVERTED and not self.drives:
            folders.record_state(config().home, row.state)
            return
        with survey.refusing():
            try:
                with opened(self.drives) as volume:
                    row = row or self._begin(volume)
                    self._attach(row, volume)
            except VolumeRefused as error:
                if row is None or not is_read:
                    raise
                is_key = error.refusal in (Refusal.KEY_MISSING, Refusal.WRONG_KEY)
                if is_key and row.state != State.CONVERTED:
                    raise
                row.paths, row.problem = [], str(error)  # the store's own data can still be served
        row.save(update_fields=["paths", "problem", "activity", "totals"])
        releases.install()
        folders.record_state(config().home, row.state)
        if row.state == State.CONVERTING:
            enqueue(CONVERT)

    def _begin(self, volume: Volume) -> MinioVolume:
        if Bucket.objects.exists():
            raise Complaint("This store has buckets, so it cannot take over MinIO's volume.")
        folders.record_state(config().home, State.READING)
        return MinioVolume.objects.create(
            id=UUID(volume.layout.deployment_id),
            state=State.READING,
            drive_count=sum(one.size for one in volume.layout.sets),
            activity=folders.activity(self.drives),
        )

    def _attach(self, row: MinioVolume, volume: Volume) -> None:
        if UUID(volume.layout.deployment_id) != row.id:
            raise VolumeRefused(Refusal.MIXED_DRIVES, "The drives are those of another MinIO.")
        row.paths, row.problem = [str(drive.root) for drive in volume.layout.drives], ""
        if row.state == State.READING:
            self._take_in(row, volume)
        elif row.state == State.SERVING and folders.has_run(self.drives, row.activity):
            self._compare(row, volume)

    def _take_in(self, row: MinioVolume, volume: Volume) -> None:
        intake = Intake(row, volume, self.progress)
        intake.objects()
        if folders.has_run(self.drives, row.activity):
            _refuse(State.OUTDATED_UNUSED, "MinIO ran during the switch. Stop it, and start again.")
        intake.totals.require_consent(self.accepted_unreadable)
        intake.finish()
        self.say(f"Took in {intake.totals} from MinIO, whose files are unchanged.")
        others = [one for one in intake.report.findings if one["problem"] != survey.UNREADABLE]
        for finding in others[:_MAX_SHOWN]:
            self.say(survey.line_of(finding))
        if len(others) > _MAX_SHOWN:
            self.say("`objstore volume status` lists more.")

    def _compare(self, row: MinioVolume, volume: Volume) -> None:
        activity = folders.activity(self.drives)
        digest = survey.walk(volume, Report(), self.progress).digest
        folders.require_stopped(self.drives, activity, self.say)
        if digest == row.totals["digest"]:
            self.say("MinIO has run since the switch, but has changed nothing.")
        elif self.ignores_changes:
            self.say("What MinIO has written since the switch is ignored, and its files are kept.")
            audit.record(ACTOR, "volume.ignore_changes", str(row.id))
        else:
            _refuse(
                State.OUTDATED,
                "MinIO has written to the volume since the switch. To switch again from its"
                " present state, start with `--minio-changes use`, which sets aside what was"
                " written here. To go on without MinIO's changes, use `--minio-changes ignore`.",
            )
        row.activity, row.totals["digest"] = activity, digest


def _require_secret() -> None:
    """Like MinIO, the store does not start without the key, which its owner might then discard."""
    for key in KmsKey.objects.filter(enabled=True):
        for kind, reference in key.versions[key.rewrapped_version - 1 :]:
            try:
                if kind == SECRET:
                    provider(kind).wrap(reference, bytes(32))
            except ProviderError as error:
                raise Complaint(f"The KMS key {key.name} cannot be used. {error}") from None


def _refuse(state: State, message: str) -> NoReturn:
    folders.record_state(config().home, state)
    raise Complaint(message)
