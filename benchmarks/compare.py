"""Run the same load against several stores in alternating order and tabulate the ratios."""

from __future__ import annotations

import argparse
import os
import statistics
import sys
from pathlib import Path

from benchmarks.client import Access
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


def table(results: dict[str, list[Cell]], connections: int) -> str:
    """Markdown: median rates, and for each peer the median of the per-round ratios."""
    lines = [table_row(["Operation", *results]), table_row(["---", *["---:"] * len(results)])]
    for op, size in dict.fromkeys((cell.op, cell.size) for cell in results[OURS]):
        if op == "DELETE" and size > SMALL_BYTES:
            continue
        rates = {name: _rates(cells, op, size, connections) for name, cells in results.items()}
        row = [f"{op} {human(size)}, {'requests/s' if size <= SMALL_BYTES else 'MB/s'}"]
        for name, values in rates.items():
            text = f"{statistics.median(values):,.0f}" if values else "errors"
            if name != OURS and values and len(values) == len(rates[OURS]):
                ratios = [ours / theirs for ours, theirs in zip(rates[OURS], values, strict=True)]
                text += f" ({statistics.median(ratios):.2f}x)"
            row.append(text)
        lines.append(table_row(row))
    return "\n".join(lines)


def _rates(cells: list[Cell], op: str, size: int, connections: int) -> list[float]:
    """One rate per round, or none if any request failed."""
    rounds = [c for c in cells if (c.op, c.size, c.connections) == (op, size, connections)]
    if any(cell.errors or not cell.done for cell in rounds):
        return []
    return [cell.per_second if size <= SMALL_BYTES else cell.mb_per_second for cell in rounds]
