"""Writes this process's metrics, and sums those of all processes for Prometheus.

A process counts in plain dictionaries and writes them to `$home/run/metrics/NAME-PID-….json` now
and then. It holds a lock beside that file for as long as it lives: process ids mean nothing to
another container. Counters of processes that ended are folded into `retired.json`, so that sums
never fall. Gauges are summed over living processes; those of the store as a whole are the word of
whoever measured last, and nobody's when that is more than `FRESH_S` ago.

Once a store has slept, a process whose counters are unchanged writes to `memory_directory` instead.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import accumulate
from pathlib import Path
from secrets import token_hex
from typing import Any

import orjson
from prometheus_client import Metric as MetricFamily
from prometheus_client import generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.registry import Collector

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.io import strict_paths
from objstore_core.base.observability import memory_directory
from objstore_core.base.observability.metric_types import (
    BOUNDS,
    COUNTER,
    HISTOGRAM,
    STATE,
    Labels,
    Metric,
    Numbers,
    table,
)
from objstore_core.base.observability.peers import Peers

FRESH_S = 60.0
_ALIVE, _RETIRED = ".alive", "retired.json"


def snapshot() -> dict[str, list[Any]]:
    """This process's numbers, ready for JSON."""
    return {
        # A copy: another thread may count something new meanwhile.
        metric.name: [[list(labels), value] for labels, value in metric.values.copy().items()]
        for metric in table.values()
        if metric.values
    }


def write(directory: Path, process: str) -> None:
    """Write this process's numbers down; readers see the old file or the new one."""
    target = _own_file(directory, process)
    content = orjson.dumps(snapshot())
    memory = memory_directory.find(directory)
    if memory and target in _written and _counters(content) == _counters(_written[target]):
        with suppress(OSError):  # it may be full, or just removed
            _replace(memory / target.name, content)
            return
    _replace(target, content)
    if memory:
        (memory / target.name).unlink(missing_ok=True)


def _counters(content: bytes) -> dict[str, list[Any]]:
    rows = orjson.loads(content)
    return {name: rows[name] for name in rows if _kind(name) in (COUNTER, HISTOGRAM)}


def _replace(target: Path, content: bytes) -> None:
    if _written.get(target) == content:
        with suppress(FileNotFoundError):
            os.utime(target)
            return
    draft = target.with_suffix(".draft")
    draft.write_bytes(content)
    draft.replace(target)
    _written[target] = content


def has_readers(directory: Path) -> bool:
    """Whether the sums were asked for in the last ten minutes."""
    try:
        return abs(clock.timestamp() - _read_marker(directory).stat().st_mtime) < 600
    except OSError:
        return False


def _read_marker(directory: Path) -> Path:
    return (memory_directory.find(directory) or directory) / "lock"


def exposition(directory: Path) -> str:
    """The `totals` in Prometheus' text format."""
    return generate_latest(_Collector(totals(directory))).decode()


def totals(directory: Path) -> Numbers:
    """The sum over all processes and `OBJSTORE_METRICS_PEERS`."""
    sums = _sums(directory)
    if names := config().metrics.peers:
        own = _identity(directory)
        for home, rows, has_answered in _peers.collect(names):
            if home != own:
                lasting = {n: rows[n] for n in rows if _kind(n) in (COUNTER, HISTOGRAM)}
                _merge(sums, rows if has_answered else lasting)
    return sums


def export(directory: Path) -> str:
    """The sum over this home's processes alone, as JSON for its peers."""
    rows = _to_rows(_sums(directory))
    return orjson.dumps({"id": _identity(directory), "metrics": rows}).decode()


_peers = Peers()
_written: dict[Path, bytes] = {}


def _identity(directory: Path) -> str:
    """Lasts as long as the counters in the directory, whatever the home's address."""
    file = directory / "id"
    with _locked(directory):
        if not strict_paths.exists(file) or not file.stat().st_size:
            file.write_text(token_hex(16))
        return file.read_text()


def _to_rows(sums: Numbers) -> dict[str, list[Any]]:
    return {n: [[list(labels), v] for labels, v in rows.items()] for n, rows in sums.items()}


class _Collector(Collector):
    """Presents the summed values of all processes to prometheus_client."""

    def __init__(self, sums: Numbers) -> None:
        self._sums = sums

    def collect(self) -> Iterator[MetricFamily]:
        for metric in table.values():
            rows = self._sums.get(metric.name, {})
            yield _histogram(metric, rows) if metric.kind == HISTOGRAM else _scalar(metric, rows)


# Of this process: its file, and the open lock that says it lives.
_own: dict[tuple[Path, str], tuple[int, Path, int]] = {}


def _own_file(directory: Path, process: str) -> Path:
    """Where this process writes; its lock is taken with the first call."""
    known = _own.get((directory, process))
    if known is not None:
        pid, target, lock = known
        if pid == os.getpid() and strict_paths.exists(target.with_suffix(_ALIVE)):
            return target
        # Forgotten first: were the new ones not to be had, it would be closed again next time.
        del _own[directory, process]
        if pid == os.getpid():
            os.close(lock)  # somebody took the files away
    directory.mkdir(parents=True, exist_ok=True)
    target = directory / f"{process}-{os.getpid()}-{token_hex(4)}.json"
    with _locked(directory):
        lock = os.open(target.with_suffix(_ALIVE), os.O_CREAT | os.O_RDWR, 0o644)
        fcntl.flock(lock, fcntl.LOCK_EX)
    _own[directory, process] = os.getpid(), target, lock
    return target


def _sums(directory: Path) -> Numbers:
    directory.mkdir(parents=True, exist_ok=True)
    sums: Numbers = {}
    with _locked(directory):
        with suppress(OSError):
            _read_marker(directory).touch()
        _retire(directory)
        fresh_since = clock.timestamp() - FRESH_S
        written = map(_latest, sorted(strict_paths.glob(directory, "*.json")))
        for written_at, rows in sorted(written, key=lambda one: one[0]):
            is_fresh = written_at >= fresh_since
            _merge(sums, {n: rows[n] for n in rows if is_fresh or _kind(n) != STATE})
    return sums


def _latest(path: Path) -> tuple[float, dict[str, list[Any]]]:
    """When a process last wrote its numbers, and what they were."""
    if (memory := memory_directory.find(path.parent)) and (rows := _load(memory / path.name)):
        with suppress(FileNotFoundError):
            return (memory / path.name).stat().st_mtime, rows
    return path.stat().st_mtime, _load(path)


def _retire(directory: Path) -> None:
    """Fold the counters of processes that ended into one file, then forget theirs."""
    retired = directory / _RETIRED
    ended = [
        path
        for path in strict_paths.glob(directory, "*.json")
        if path != retired and not _is_alive(path)
    ]
    if not ended:
        return
    sums: Numbers = {}
    for path in [retired, *ended]:
        rows = _load(path)
        _merge(sums, {n: rows[n] for n in rows if _kind(n) in (COUNTER, HISTOGRAM)})
    draft = retired.with_suffix(".draft")
    draft.write_bytes(orjson.dumps(_to_rows(sums)))
    draft.replace(retired)
    for path in ended:
        if memory := memory_directory.find(directory):
            (memory / path.name).unlink(missing_ok=True)
        for suffix in (".json", ".draft", _ALIVE):
            path.with_suffix(suffix).unlink(missing_ok=True)


def _merge(sums: Numbers, more: dict[str, list[Any]]) -> None:
    """Add; of what is not to be added up, the later word counts. Later versions may know a metric
    by other labels or bounds, or not at all: such rows are passed over.
    """
    for name, rows in more.items():
        metric = table.get(name)
        if metric is None:
            continue
        if metric.kind == STATE and not metric.lowest:
            sums.pop(name, None)
        into = sums.setdefault(name, {})
        for labels, value in rows:
            key = tuple(labels)
            if len(key) != len(metric.labels):
                continue
            if metric.lowest:
                into[key] = min(into.get(key, value), value)
            elif metric.kind != HISTOGRAM:
                into[key] = into.get(key, 0) + value
            elif len(value) == len(BOUNDS) + 2:
                old = into.get(key) or [0] * len(value)
                into[key] = [a + b for a, b in zip(old, value, strict=True)]


def _scalar(metric: Metric, rows: dict[Labels, Any]) -> MetricFamily:
    family_type = CounterMetricFamily if metric.kind == COUNTER else GaugeMetricFamily
    family = family_type(metric.name, metric.doc, labels=metric.labels)
    if metric.kind != STATE:
        rows = dict.fromkeys(metric.known, 0) | rows
    for labels, value in sorted(rows.items()):
        family.add_metric(labels, value)
    return family


def _histogram(metric: Metric, rows: dict[Labels, Any]) -> MetricFamily:
    family = HistogramMetricFamily(metric.name, metric.doc, labels=metric.labels)
    bounds = [*map(str, BOUNDS), "+Inf"]
    for labels, (*counts, total_s) in sorted(rows.items()):
        family.add_metric(labels, list(zip(bounds, accumulate(counts), strict=True)), total_s)
    return family


def _load(path: Path) -> dict[str, list[Any]]:
    try:
        loaded: dict[str, list[Any]] = orjson.loads(path.read_bytes())
    except FileNotFoundError, orjson.JSONDecodeError:
        return {}
    return loaded


def _kind(name: str) -> str:
    return table[name].kind if name in table else ""


def _is_alive(path: Path) -> bool:
    """Is the lock beside this file held?"""
    try:
        fd = os.open(path.with_suffix(_ALIVE), os.O_RDWR)
    except FileNotFoundError:
        return False
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(fd)
    return False


@contextmanager
def _locked(directory: Path) -> Iterator[None]:
    fd = os.open(directory / "lock", os.O_CREAT | os.O_RDWR, 0o644)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)
