"""The commands, subcommands and arguments, read from their parsers. Django must be set up."""

from __future__ import annotations

import argparse
import importlib
from collections.abc import Iterator
from dataclasses import dataclass

from django.core.management import get_commands, load_command_class

from objstore_core.base.settings.flags import settings_parser
from objstore_site.command_line import catalogue


@dataclass(frozen=True, kw_only=True)
class Argument:
    """A flag, or a positional argument if it has no `flags`."""

    flags: tuple[str, ...]
    # Such as `FILE` or `ID ...`; empty for a flag that takes no value.
    value: str
    choices: tuple[str, ...]
    is_required: bool
    help: str


@dataclass(frozen=True, kw_only=True)
class Command:
    """`path` is what follows `objstore`. The settings flags are not among the `arguments`."""

    path: str
    description: str
    arguments: list[Argument]
    subcommands: dict[str, Command]

    def walk(self) -> Iterator[Command]:
        """This command and all below it."""
        yield self
        for one in self.subcommands.values():
            yield from one.walk()


def commands() -> dict[str, Command]:
    """The listed commands by name."""
    common = settings_flags()
    return {name: _command(name, parser_of(name), common) for name in catalogue.COMMANDS}


def settings_flags() -> list[Argument]:
    """The flags that every command takes."""
    return _command("", settings_parser(), []).arguments


def parser_of(name: str) -> argparse.ArgumentParser:
    """The parser of a listed command."""
    parser: argparse.ArgumentParser
    if name in catalogue.MODULES:
        parser = importlib.import_module(catalogue.MODULES[name]).build_parser()
    elif name in catalogue.BUILT_IN:
        parser = argparse.ArgumentParser(description=catalogue.COMMANDS[name])
        if name == "help":
            parser.add_argument("topic", nargs="*", help="A command and subcommand, or `settings`.")
    else:
        parser = load_command_class(get_commands()[name], name).create_parser("objstore", name)
    return parser


def _command(path: str, parser: argparse.ArgumentParser, common: list[Argument]) -> Command:
    arguments, subcommands = [], {}
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for name, inner in action.choices.items():
                subcommands[name] = _command(f"{path} {name}", inner, common)
        elif action.help != argparse.SUPPRESS and action.dest != "help":
            arguments.append(_argument(action))
    return Command(
        path=path,
        description=_sentence(parser.description or ""),
        arguments=[one for one in arguments if one not in common],
        subcommands=subcommands,
    )


def _argument(action: argparse.Action) -> Argument:
    value = "" if action.nargs == 0 else str(action.metavar or action.dest).upper()
    if value.startswith("{"):  # a list of the choices
        value = action.dest.upper()
    # Some Python versions append the default to the help of a `--x/--no-x` flag.
    text = (action.help or "").removesuffix(" (default: %(default)s)")
    return Argument(
        flags=tuple(action.option_strings),
        value=f"{value} ..." if action.nargs in ("*", "+", argparse.REMAINDER) else value,
        choices=tuple(map(str, action.choices or ())),
        is_required=action.required and action.nargs not in ("*", argparse.REMAINDER),
        help=_sentence(text % vars(action)),
    )


def _sentence(text: str) -> str:
    """With a full stop, and a capital unless it starts with a literal such as `ec-K-M`."""
    text = " ".join(text.split())
    if not text or text.endswith("."):
        return text
    is_word = text.split()[0].removesuffix(":").isalpha()
    return f"{text[0].upper() if is_word else text[0]}{text[1:]}."
