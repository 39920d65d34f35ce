"""The problems of a store that was started on MinIO's volume."""

from __future__ import annotations

from collections.abc import Iterator

from objstore_core.base.wording import counted
from objstore_core.jobs.catalogue import CONVERT
from objstore_core.jobs.models import FAILED, Job
from objstore_features.health.problems import Problem, State
from objstore_features.replication.models import MinioVolume
from objstore_features.switching import folders, releases, service

_CONVERT = "Run `objstore volume convert`, which ends the way back to MinIO."


def problems(row: MinioVolume) -> Iterator[Problem]:
    is_needed, found = releases.is_any_needed(), row.report.get("problems", {})
    if damaged := releases.still_needed(row.damaged):
        text = f"MinIO's files of {counted(len(damaged), 'key')} are bad, such as {damaged[0]!r}."
        fix = "Upload them again, or delete them. `objstore cluster verify` lists all."
        yield Problem(State.DEGRADED, text, fix, "minio-damaged")
    if row.state == folders.State.CONVERTED:
        absent = row.kept.get("problems", {}).get(service.ABSENT)
        if absent and absent > row.drive_count - len(service.present_activity(row)):
            text = "A drive was missing during the conversion, and still has MinIO's files."
            yield Problem(State.WARNING, text, "Run `objstore volume convert`.", "minio-converting")
        elif is_needed:
            text = "Some objects cannot be read from MinIO's files, and were not converted."
            yield Problem(
                State.WARNING, text, "Upload them again, or delete them.", "minio-unreadable"
            )
    else:
        yield from _until_converted(row)
        if count := found.get("unreadable"):
            text = f"At the switch, {counted(count, 'version')} of MinIO could not be read."
            yield Problem(State.WARNING, text, "", "minio-unreadable")
    if count := found.get("setting", 0) + found.get("identity", 0):
        text = f"Settings or rights of MinIO were not carried over: {count}."
        yield Problem(State.WARNING, text, "", "minio-left-out")


def spare_drives(row: MinioVolume) -> int | None:
    """How many more drives the unconverted data can lose. None if there is no such data."""
    parity = row.totals.get("least_parity")
    if parity is None or row.state == folders.State.CONVERTED or not releases.is_any_needed():
        return None
    return max(0, int(parity) - row.drive_count + len(service.present_activity(row)))


def _until_converted(row: MinioVolume) -> Iterator[Problem]:
    activity = service.present_activity(row)
    text = "The data in MinIO's files is not repaired, and deleting it frees no space."
    if row.totals.get("least_parity") == 0:
        text += " It has no redundancy, however many drives the store has."
    if row.state == folders.State.SERVING:
        yield Problem(State.WARNING, text, _CONVERT, "minio-unconverted")
        if not set(activity) <= set(row.activity):
            yield Problem(State.DEGRADED, service.HAS_RUN, service.STOP_MINIO, "minio-running")
    elif row.state == folders.State.CONVERTING:
        now = service.describe()
        is_queued = Job.objects.filter(family=CONVERT.name).exclude(state=FAILED).exists()
        fix = "" if is_queued else "It has stopped. Run `objstore volume convert --yes` to go on."
        percent = 100 * now["converted_bytes"] // max(1, now["size_bytes"])
        text += f" The conversion is at {percent} %" + (
            f": {now['waiting_for']}" if now["waiting_for"] else ""
        )
        yield Problem(State.WARNING, f"{text.rstrip('.')}.", fix, "minio-converting")
    if row.problem:
        text = f"MinIO's volume cannot be read. {row.problem}"
        fix = (
            "Mount its drives, and restart. If they are lost for good, delete the versions that"
            " were on them, and then convert the volume."
        )
        yield Problem(State.DEGRADED, text, fix, "minio-drives")
    elif missing := row.drive_count - len(activity):
        text = f"MinIO's data lacks {counted(missing, 'drive')} of its {row.drive_count}."
        yield Problem(State.DEGRADED, text, _CONVERT, "minio-drives")
