"""The table of a timings file, which has one JSON line for each test."""

import json
from collections import Counter, defaultdict
from dataclasses import dataclass, field


@dataclass
class Cost:
    tests: int = 0
    wall_s: float = 0.0
    cpu_s: Counter = field(default_factory=Counter)

    def add(self, other):
        self.tests += other.tests
        self.wall_s += other.wall_s
        self.cpu_s += other.cpu_s


def file_of(test):
    return test.partition("::")[0]


def read(paths, group=file_of):
    """The cost of each group of tests."""
    costs = defaultdict(Cost)
    for path in paths:
        for row in map(json.loads, path.read_text().splitlines()):
            tests = int("::" in row["test"])
            costs[group(row["test"])].add(Cost(tests, row["wall_s"], Counter(row["cpu_s"])))
    return costs


def render(costs, limit=None):
    """The total of all groups, and then the groups by CPU time."""
    total = Cost()
    for cost in costs.values():
        total.add(cost)
    ranked = sorted(costs.items(), key=lambda pair: -pair[1].cpu_s.total())
    lines = [" wall s   CPU s  tests", _line("total", total, kinds=14)]
    return "\n".join(lines + [_line(name, cost, kinds=4) for name, cost in ranked[:limit]])


def _line(name, cost, kinds):
    largest = ", ".join(f"{kind} {seconds:.0f}" for kind, seconds in cost.cpu_s.most_common(kinds))
    return f"{cost.wall_s:7.1f} {cost.cpu_s.total():7.1f} {cost.tests:6}  {name}  ({largest})"
