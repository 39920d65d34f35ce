"""The last step of `make coverage`: write coverage.py's JSON report and print it by package."""

import json
from collections import Counter, defaultdict
from pathlib import Path

from coverage import Coverage

COUNTS = ("covered_lines", "num_statements", "covered_branches", "num_branches")


def table(report: dict) -> str:
    """A Markdown table with a row for each top-level package, and their total."""
    packages = defaultdict(Counter)
    for path, file in report["files"].items():
        packages[Path(path).parts[0]].update({name: file["summary"][name] for name in COUNTS})
    rows = [(f"`{name}`", counts) for name, counts in sorted(packages.items())]
    rows.append(("Total", report["totals"]))
    lines = [
        _line("Package", "Lines", "Covered", "Branches", "Covered"),
        "|" + "-" * 21 + ("|" + "-" * 9 + ":") * 4 + "|",
    ]
    for name, counts in rows:
        lines.append(
            _line(
                name,
                f"{counts['num_statements']:,}",
                _percent(counts["covered_lines"], counts["num_statements"]),
                f"{counts['num_branches']:,}",
                _percent(counts["covered_branches"], counts["num_branches"]),
            )
        )
    return "\n".join(lines)


def _line(name: str, *cells: str) -> str:
    return f"| {name:<19} | " + " | ".join(f"{cell:>8}" for cell in cells) + " |"


def _percent(covered: int, total: int) -> str:
    return f"{100 * covered / total:.1f} %" if total else "-"


def main() -> None:
    coverage = Coverage()
    coverage.load()
    packages = [Path(pattern).parent for pattern in coverage.get_option("run:include")]
    # Naming the files makes a module that no process imported count as not covered.
    coverage.json_report([str(file) for package in packages for file in package.rglob("*.py")])
    print(table(json.loads(Path(coverage.get_option("json:output")).read_text())))


if __name__ == "__main__":
    main()
