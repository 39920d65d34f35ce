"""Verifies delivered files, and compares the ends of their chains with the database's."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import date
from pathlib import Path

from objects import blocking
from objstore_core.base.errors import (
    InvalidRequest,
    InvalidTargetBucketForLogging,
    NoSuchConfiguration,
)
from objstore_core.base.io import strict_paths
from objstore_core.django_helpers import statements
from objstore_features.audit import chaining, routing
from objstore_features.audit.checking import Scan
from objstore_features.audit.models import Trail


@dataclass
class Verification:
    """The fields are an interface of the command and of REST."""

    records: int = 0
    problems: list[str] = field(default_factory=list)
    # What could not be verified from here.
    unchecked: list[str] = field(default_factory=list)
    intact: bool = False


def verify(
    trails: Iterable[Trail], *, since: date | None = None, directory: Path | None = None
) -> Verification:
    """Read the files from each target bucket, or else from a `directory` with copies of them."""
    result, has_checked = Verification(), False
    for trail in trails:
        if trail.last_error:
            result.unchecked.append(f"Records wait for {trail.destination}: {trail.last_error}")
        if directory is None and trail.settings.event_target:
            result.unchecked.append(f"The event target {trail.destination} cannot be read back.")
            continue
        chains = trail.chain_set.defer("unsent")
        heads = {one.id.hex: [one.delivered, one.delivered_head] for one in chains}
        scan = Scan(heads, since.isoformat() if since else "")
        if directory is None:
            scan = _scan_bucket(trail, scan)
        else:
            folder = directory / trail.folder
            for file in sorted(filter(strict_paths.is_file, strict_paths.descendants(folder))):
                scan.add(str(file.relative_to(folder)), file.read_bytes())
        result.unchecked += _compare_ends(trail, scan)
        result.records += scan.records
        result.problems += scan.problems
        has_checked = True
    if not has_checked:
        raise NoSuchConfiguration(
            "The bucket has no trail in a target bucket. For an event target, save its files and"
            " run `objstore audit verify BUCKET --directory PATH`."
        )
    if not (result.records or result.problems):
        raise InvalidRequest("There are no delivered records to verify yet.")
    result.intact = not result.problems
    return result


def _scan_bucket(trail: Trail, scan: Scan) -> Scan:
    after = None
    try:
        while after != scan.after:
            after = scan.after
            scan = blocking.call(routing.scan_page, trail, scan)
    except InvalidTargetBucketForLogging:
        pass  # the chains that it had are reported as cut off
    return scan


def _compare_ends(trail: Trail, scan: Scan) -> list[str]:
    """Returns remarks on the chains whose ends only another cell knows."""
    # Read again, because delivery goes on during a scan.
    known = {one.id.hex: one for one in trail.chain_set.defer("unsent")}
    for name, (delivered, _) in scan.heads.items():
        if not delivered or known[name].extended.isoformat() < scan.since:
            continue
        last = scan.chains.get(name, {})
        if (found := last.get("number", 0)) < delivered:
            scan.report(f"Chain {name} is cut off after {found} of {delivered} records.")
        elif not last.get("has_head"):
            # Only that hash vouches for the records' times, which excuse gaps before `since`.
            scan.report(f"Chain {name} lacks record {delivered} as it was delivered.")
    own, remarks = chaining.own_cell(), []
    cells = [name for (name,) in statements.rows("SELECT name FROM namespace_cell") if name != own]
    for name, last in scan.chains.items():
        chain, cell = known.get(name), last["start"].get("cell")
        if chain is None and cells and (cell is None or cell in cells):
            remarks.append(f"Verify the end of chain {name} in {cell or 'the cell that began it'}.")
        elif last["number"] > (chain.length if chain else 0) and last["time"] >= scan.since:
            scan.report(
                f"Chain {name} has records that this database does not know. They were forged, or"
                " the database went back without its journal."
            )
        elif chain and last["number"] == chain.length and last["hash"] != chain.head:
            scan.report(f"Chain {name} does not end with the record that the store wrote.")
    return remarks
