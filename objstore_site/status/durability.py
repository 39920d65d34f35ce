"""`objstore cluster durability`."""

from __future__ import annotations

import textwrap
from dataclasses import fields

from objects.services.reports.risk import estimate, text
from objects.services.reports.risk.model import Assumptions
from objstore_core.django_helpers.commands import Answer, NounCommand, Options


def declare(command: NounCommand) -> None:
    """Add the verb."""
    summary = "Estimate the yearly chance of losing data, and the downtime."
    verb = command.verb("durability", _run, summary)
    for one in fields(Assumptions):
        default = "" if one.default is None else f" (default: {one.default})"
        verb.add_argument(
            "--" + one.name.replace("_", "-"),
            type=number,
            default=one.default,
            metavar="N",
            help=f"{one.metadata['label']}{default}.",
        )


def number(typed: str) -> float:
    """It may end in a percent sign."""
    return float(typed.strip().removesuffix("%"))


def _run(options: Options) -> Answer:
    given = {one: options[one.name] for one in fields(Assumptions) if options[one.name] is not None}
    report = estimate.of_store(Assumptions(**{one.name: value for one, value in given.items()}))
    if options["json"]:
        return report
    assumed = [(one.metadata["label"], f"{value:g}") for one, value in given.items()]
    lines = []
    for title, figure, rows in [*text.sections(report), ("Assumed", "", assumed)]:
        lines += [f"{title}: {figure}".strip(), *(f"  {name}: {value}" for name, value in rows), ""]
    return "\n".join([*lines, textwrap.fill(text.LEFT_OUT, 100)])
