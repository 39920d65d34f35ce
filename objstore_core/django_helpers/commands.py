"""Management commands of the form `manage.py NOUN VERB`: neat tables, or JSON with `--json`.

Promise: what cannot be done ends in one clear sentence on standard error and a non-zero exit; JSON
output is one document, its keys are an interface.
"""

from __future__ import annotations

import dataclasses
import json
import math
import sys
from argparse import SUPPRESS, ArgumentParser, ArgumentTypeError
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from typing import Any
from uuid import UUID

from django.core.management.base import (
    BaseCommand,
    CommandError,
    CommandParser,
    DjangoHelpFormatter,
    OutputWrapper,
)
from django.db import OperationalError, ProgrammingError
from psycopg.errors import UndefinedFunction, UndefinedTable

from objstore_core.base import pasteable
from objstore_core.base.errors import StoreError
from objstore_core.base.names import new_id
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.base.version import VERSION
from objstore_core.django_helpers import interfaces

# Whom the audit trail names for what a command does.
ACTOR = "command line"
# A longer time is none that anybody means.
TEN_YEARS_S = 10 * 365 * 86_400
_SETTINGS_HINT = "`objstore help settings` lists the flags of every command, such as --home."

Options = Mapping[str, Any]
Answer = Mapping[str, Any] | Sequence[Any] | str | None
Verb = Callable[[Options], Answer]


class _PasteableOutput(OutputWrapper):
    def write(self, msg: str = "", *args: Any, **kwargs: Any) -> None:  # type: ignore[override]
        super().write(pasteable.text(msg), *args, **kwargs)


class StoreCommand(BaseCommand):
    """A command of the store. Django's common options work, but `--help` leaves them out."""

    hidden_options: frozenset[str] = frozenset(DjangoHelpFormatter.show_last)

    def create_parser(self, prog_name: str, subcommand: str, **kwargs: Any) -> CommandParser:
        """The parser, named `objstore COMMAND` however the program was started."""
        kwargs.setdefault("epilog", _SETTINGS_HINT)
        parser = super().create_parser("objstore", subcommand, **kwargs)
        for action in parser._actions:
            if self.hidden_options.intersection(action.option_strings):
                action.help = SUPPRESS
        return parser

    def run_from_argv(self, argv: list[str]) -> None:
        """Text for people gets complete commands. Documents stay as they are."""
        self.stderr = _PasteableOutput(sys.stderr)
        if {"--json", "export", "completion", "unit", "proxy-config"}.isdisjoint(argv):
            self.stdout = _PasteableOutput(sys.stdout)
        super().run_from_argv(argv)

    def get_version(self) -> str:
        """What `--version` prints."""
        return f"objstore {VERSION}"


class NounCommand(StoreCommand):
    """A command whose first argument is a verb; subclasses declare the verbs."""

    requires_system_checks: list[str] = []
    # A verb that has an answer and still fails sets this message and exit status.
    failure: tuple[str, int] | None = None

    def verbs(self) -> None:
        """Declare each verb with `self.verb(...)`."""
        raise NotImplementedError

    def verb(self, name: str, does: Verb, says: str) -> ArgumentParser:
        """Declare one verb; add its arguments to the parser returned."""
        parser: ArgumentParser = self._verbs.add_parser(name, help=says, description=says)
        parser.add_argument("--json", action="store_true", help="Print one JSON document.")
        parser.set_defaults(does=does)
        return parser

    def add_arguments(self, parser: Any) -> None:
        self._verbs = parser.add_subparsers(
            title="subcommands", dest="verb", metavar="VERB", required=True
        )
        self.verbs()

    def handle(self, *args: Any, **options: Any) -> None:
        noun = type(self).__module__.rpartition(".")[2]
        with plain_errors(), acting_as(command_context(f"{noun} {options['verb']}")):
            output = interfaces.COMMAND_RUNNER.load()(self, noun, options)
        self.stdout.write(output)
        if self.failure is not None:
            raise CommandError(self.failure[0], returncode=self.failure[1])

    def output_of(self, options: Options) -> str:
        """Run the verb in this process."""
        answer = options["does"](options)
        return to_json(answer) if options["json"] else to_text(answer)

    def can_ask(self, options: Options) -> bool:
        """Whether a person is there to answer. A program is never asked."""
        streams = (sys.stdin, self.stdout, self.stderr)
        return not options["json"] and all(one and one.isatty() for one in streams)

    def confirm(self, risk: str) -> None:
        """After `can_ask`. Raises `CommandError` unless the answer is yes."""
        self.stderr.write(f"{risk}\nContinue? [y/N] ", ending="")
        self.stderr.flush()
        if sys.stdin.readline().strip().lower() not in ("y", "yes"):
            raise CommandError("Nothing was changed.")

    def parser_of(self, verb: str) -> ArgumentParser:
        """The parser of a verb that has been declared."""
        parser: ArgumentParser = self._verbs.choices[verb]
        return parser

    def verb_named(self, verb: str) -> Verb:
        """For options that were parsed in another process."""
        self.create_parser("objstore", "")
        does: Verb = self.parser_of(verb).get_default("does")
        return does


@contextmanager
def plain_errors() -> Iterator[None]:
    """Turn the errors that a user can act on into one sentence each."""
    try:
        yield
    except StoreError as why:
        raise CommandError(why.message) from None
    except UnicodeEncodeError:
        raise CommandError("An argument is not valid UTF-8.") from None
    except OperationalError as why:
        raise CommandError(f"The database cannot be used: {_first_line(why)}") from None
    except ProgrammingError as why:
        if not isinstance(why.__cause__, UndefinedTable | UndefinedFunction):
            raise
        raise CommandError("The database is not prepared. Run `objstore migrate`.") from None


def command_context(operation: str) -> RequestContext:
    """What the changes made by one run of a command are attributed to."""
    return RequestContext(operation, request_id=new_id().hex, origin="command")


def number(least: float, most: float, of: Callable[[str], float] = float) -> Callable[[str], float]:
    """The type of an option: a number within bounds; `of=int`: a whole one."""

    def parse(text: str) -> float:
        try:
            value = of(text)
        except ValueError:
            value = math.nan
        if not least <= value <= most:
            kind = "whole number" if of is int else "number"
            raise ArgumentTypeError(f"not a {kind} from {least:.15g} to {most:.15g}: {text}")
        return value

    return parse


def to_json(answer: Answer) -> str:
    """One document: an object, or a list of objects."""
    if isinstance(answer, str) or answer is None:
        answer = {"message": answer or "done"}
    return json.dumps(_plain(answer), indent=2, default=_value)


def to_text(answer: Answer) -> str:
    """A sentence, lines `name  value`, or a table with a heading."""
    if answer is None or isinstance(answer, str):
        return answer or "Done."
    shown = _plain(answer)
    if isinstance(shown, Mapping):
        width = max((len(name) for name in shown), default=0)
        return "\n".join(
            f"{_title(name):<{width}}  {_cell(value)}" for name, value in shown.items()
        )
    return table([dict(row) for row in shown])


def table(rows: Sequence[Mapping[str, Any]]) -> str:
    """Rows under a heading, columns as wide as their widest cell; numbers to the right."""
    if not rows:
        return "None."
    names = list(rows[0])
    cells = [[_cell(row.get(name)) for name in names] for row in rows]
    titles = [_title(name).upper() for name in names]
    widths = [max(map(len, column)) for column in zip(titles, *cells, strict=True)]
    right = [all(isinstance(row.get(name), int | float | None) for row in rows) for name in names]
    return "\n".join(
        "  ".join(
            cell.rjust(width) if to_right else cell.ljust(width)
            for cell, width, to_right in zip(line, widths, right, strict=True)
        ).rstrip()
        for line in [titles, *cells]
    )


def _plain(answer: Any) -> Any:
    if dataclasses.is_dataclass(answer) and not isinstance(answer, type):
        return {one.name: getattr(answer, one.name) for one in dataclasses.fields(answer)}
    if isinstance(answer, list | tuple):
        return [_plain(one) for one in answer]
    return answer


def _value(value: object) -> Any:
    if isinstance(value, datetime):
        return value.isoformat()
    if isinstance(value, UUID):
        return str(value)
    return _plain(value) if dataclasses.is_dataclass(value) else str(value)


def _cell(value: Any) -> str:
    if value is None or value == "":
        return "-"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, datetime):
        return value.strftime("%Y-%m-%d %H:%M:%S")
    if isinstance(value, float):
        return f"{value:g}"
    if isinstance(value, list | tuple):
        return ", ".join(map(_cell, value))
    if isinstance(value, Mapping):
        return ", ".join(f"{name} {_cell(inner)}" for name, inner in value.items())
    return str(value).replace("\n", " ")


def _title(name: str) -> str:
    return name.replace("_", " ")


def _first_line(why: Exception) -> str:
    return str(why).strip().splitlines()[0] if str(why).strip() else type(why).__name__
