"""Checks the files of one trail against each other, without the database."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from objstore_features.audit import format

MAX_PROBLEMS = 100


@dataclass
class Scan:
    """Takes files in the order of their names. Cells send each other these fields as JSON."""

    # The number and hash of a record that each chain must have.
    heads: dict[str, list[Any]]
    # An ISO date. Files that end before it may have expired.
    since: str = ""
    # The last file that was read.
    after: str = ""
    records: int = 0
    # For each chain, the `number`, `hash` and `time` of its last record, its `start` detail, and
    # `has_head` once the record of `heads` was read.
    chains: dict[str, dict[str, Any]] = field(default_factory=dict)
    problems: list[str] = field(default_factory=list)

    def report(self, problem: str) -> None:
        """Keeps the first `MAX_PROBLEMS`."""
        if len(self.problems) < MAX_PROBLEMS:
            self.problems.append(problem)

    def add(self, name: str, content: bytes) -> None:
        """Check one file. `name` is without the trail's folder."""
        match = format.NAME.fullmatch(name)
        if match is None or not content:
            self.report(f"{name} is not a file of the trail.")
            return
        for offset, line in enumerate(content.splitlines(keepends=True)):
            where = f"Line {offset + 1} of {name}"
            try:
                digest, record = format.decode(line)
            except (ValueError, RecursionError) as error:
                self.report(f"{where} is invalid: {error}.")
                continue
            if (record.get("chain"), record["number"]) != (match[1], int(match[2]) + offset):
                self.report(f"{where} is out of order.")
            self._follow(match[1], digest, record, where)

    def _follow(self, chain: str, digest: str, record: dict[str, Any], where: str) -> None:
        last = self.chains.setdefault(chain, {"number": 0, "hash": "", "start": {}})
        number, expected = record["number"], last["number"] + 1
        if number > expected:
            if record["time"] >= self.since:
                self.report(f"Records {expected} to {number - 1} of chain {chain} are missing.")
        elif number < expected or record.get("previous") != last["hash"]:
            self.report(f"{where} does not follow the record before it.")
        if (head := self.heads.get(chain)) and head[0] == number and head[1] != digest:
            self.report(f"Chain {chain} was rewritten: record {number} has another hash.")
        if head == [number, digest]:
            last["has_head"] = True
        if number == 1 and isinstance(record.get("detail"), dict):
            last["start"] = record["detail"]
        last.update(number=number, hash=digest, time=record["time"])
        self.records += 1
