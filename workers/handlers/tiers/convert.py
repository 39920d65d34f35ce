"""Converts MinIO's volume. Only a store that runs the job imports its code."""

from __future__ import annotations

from collections.abc import Iterator
from importlib import import_module
from typing import Any

from objstore_core.jobs.catalogue import CONVERT
from objstore_core.jobs.step import Step
from workers.handlers.integrity.scrub import scrub_segment
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(CONVERT)
def convert(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One pass over MinIO's keys. Progress counts bytes."""
    yield from import_module("workers.helpers.conversion").run(scrub_segment)
