"""Checks MinIO's volume before anything is written. Importing it sets Django up."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from time import monotonic

import django

from objstore_core.base.config import change_environment
from objstore_core.base.wording import counted
from objstore_features.minio_config import variables as minio_variables
from objstore_features.minio_volume.errors import VolumeRefused
from objstore_features.minio_volume.volume import open_volume
from objstore_features.switching import folders
from objstore_site.supervision.terminal import Terminal

change_environment({"DJANGO_SETTINGS_MODULE": "objstore_site.settings"})
django.setup()

from objstore_features.replication.formats.inventory import Report  # noqa: E402
from objstore_features.switching import survey  # noqa: E402
from objstore_features.switching.configuration import Configuration  # noqa: E402

_PROGRESS_EVERY_S = 10.0


class _Printed(Report):
    """Prints every finding of the wanted kinds as it is made."""

    def __init__(self, terminal: Terminal, *, is_dry: bool) -> None:
        super().__init__()
        self._terminal, self._is_dry, self._shown_at = terminal, is_dry, monotonic()
        self._parent = os.getppid()

    def add(self, problem: str, **details: str) -> None:
        if self._is_dry or problem == survey.UNREADABLE:  # the intake reports the others
            self._terminal.say(survey.line_of({"problem": problem, **details}))

    def progress(self, text: str) -> None:
        if os.getppid() != self._parent:
            raise SystemExit
        if monotonic() > self._shown_at + _PROGRESS_EVERY_S:
            self._shown_at = monotonic()
            self._terminal.step("minio", text)


def check(
    drives: Sequence[Path], minio: Mapping[str, str], home: Path, *, accepted: int, is_dry: bool
) -> dict[str, str]:
    """Returns `variables`. Raises `Complaint` if a switch is refused."""
    terminal, activity = Terminal(), folders.activity(drives)
    report = _Printed(terminal, is_dry=is_dry)
    terminal.say(f"Checking MinIO's volume on {counted(len(drives), 'drive')}.")
    with survey.refusing(), open_volume(drives, minio_variables.with_kms_key(minio)) as volume:
        minio_variables.settings(minio)
        stored, others = Configuration(volume).variables(), survey.preview(volume, report)
        totals = survey.walk(volume, report, report.progress)
    if is_dry:
        terminal.say(f"A start would take in {totals}, with {others}.")
        terminal.say(f"It would write only to {home} and the drives' folders {folders.HIDDEN}.")
    else:
        terminal.say(f"Found {totals}, with {others}.")
    totals.require_consent(accepted)
    survey.require_room(home, totals)
    if not is_dry:
        folders.require_stopped(drives, activity, terminal.say)
    return stored


def variables(drives: Sequence[Path], minio: Mapping[str, str]) -> dict[str, str] | None:
    """The settings that MinIO has stored, as its variables. The start reports a refused volume."""
    try:
        with open_volume(drives, minio_variables.with_kms_key(minio)) as volume:
            return Configuration(volume).variables()
    except VolumeRefused:
        return None
