"""Run the same load against several stores in alternating order and tabulate the ratios."""

from __future__ import annotations

import argparse
import os
import statistics
import sys
from pathlib import Path

from benchmarks.client import Access
from benchmarks.figures import ratio
from benchmarks.own_store import wait_until_idle
from benchmarks.s3 import KIB, Bench, Cell, human, parse_size, table_row

OURS = "objstore"
SMALL_BYTES = 64 * KIB


async def measure(
    stores: dict[str, Access], options: argparse.Namespace, homes: dict[str, Path] | None = None
) -> dict[str, list[Cell]]:
    """Each store's measurements, in the order of the rounds. `homes` is for several of ours."""
    homes = homes or ({OURS: Path(options.home)} if options.home else {})
    sizes = [parse_size(text) for text in options.sizes.split(",")]
    signed = options.payload == "signed"
    benches = {
        name: Bench(access, homes.get(name), seconds=options.seconds, signed=signed)
        for name, access in stores.items()
    }
    results: dict[str, list[Cell]] = {name: [] for name in stores}
    for bench in benches.values():
        await bench.prepare()
        await bench.warm_up(options.conc)
    order = list(stores)
    for run in range(options.runs):
        for name in order:
            # No store should pay for another's write-back or background encoding.
            os.sync()
            for home in homes.values():
                wait_until_idle(home)
            print(f"Round {run + 1} of {options.runs}: {name}", file=sys.stderr)
            if name == OURS and options.conc > 1 and not options.no_single:
                results[name] += await benches[name].size(run, sizes[0], 1)
            for size in sizes:
                results[name] += await benches[name].size(run, size, options.conc)
        order.reverse()
    await benches[OURS].finish()
    return results


def table(results: dict[str, list[Cell]], connections: int, subject: str = OURS) -> str:
    """Markdown: mean rates, and the subject's rate divided by each of the others."""
    others = [name for name in results if name != subject]
    titles = [subject, *(title for name in others for title in (name, "Ratio"))]
    lines = [table_row(["Operation", *titles]), table_row(["---", *["---:"] * len(titles)])]
    for op, size in dict.fromkeys((cell.op, cell.size) for cell in results[subject]):
        if op == "DELETE" and size > SMALL_BYTES:
            continue
        ours = _rates(results[subject], op, size, connections)
        row = [
            f"{op} {human(size)}, {'requests/s' if size <= SMALL_BYTES else 'MB/s'}",
            _mean(ours),
        ]
        for name in others:
            theirs = _rates(results[name], op, size, connections)
            row += [_mean(theirs), ratio(ours, theirs) if 0 < len(ours) == len(theirs) else ""]
        lines.append(table_row(row))
    return "\n".join(lines)


def _mean(rates: list[float]) -> str:
    return f"{statistics.mean(rates):,.0f}" if rates else "errors"


def _rates(cells: list[Cell], op: str, size: int, connections: int) -> list[float]:
    """One rate per round, or none if any request failed."""
    rounds = [c for c in cells if (c.op, c.size, c.connections) == (op, size, connections)]
    if any(cell.errors or not cell.done for cell in rounds):
        return []
    return [cell.per_second if size <= SMALL_BYTES else cell.mb_per_second for cell in rounds]
