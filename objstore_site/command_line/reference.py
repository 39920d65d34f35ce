"""The command reference: `python -m objstore_site.command_line.reference > docs/commands.md`."""

from __future__ import annotations

import re
import sys
from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import django

from objstore_core.base.config import default_environment
from objstore_site.command_line import catalogue, tree

_JSON = ("--json",)
_MAX_CHOICES = 20
# Help that says no more than the usage line does.
_SELF_EVIDENT = re.compile(r"(NAME|BUCKET|KEY|CELL|SOURCE): The (?!new )[\w ]+'s (name|key)\.")


def page() -> str:
    """The whole page. Django must be set up."""
    commands = tree.commands()
    opening = Path(__file__).with_name("reference_opening.md").read_text().rstrip()
    leaves = [one for top in commands.values() for one in top.walk() if not one.subcommands]
    without_json = dict.fromkeys(
        one.path.split()[0] for one in leaves if all(own.flags != _JSON for own in one.arguments)
    )
    opening = opening.replace("<!-- without json -->", _code_list(without_json))
    blocks = [opening.replace("<!-- common commands -->", _command_table(catalogue.COMMON))]
    blocks.append(_code_list(one.flags[0] for one in tree.settings_flags()))
    for title, group in catalogue.GROUPS.items():
        blocks.append(f"## {title}")
        for name in group:
            blocks += _section(commands[name])
    return "\n\n".join(blocks) + "\n"


def _command_table(summaries: dict[str, str]) -> str:
    rows = [
        f"| [`{name}`](#objstore-{name.replace(' ', '-')}) | {text} |"
        for name, text in summaries.items()
    ]
    return "\n".join(["| Command | Purpose |", "|---|---|", *rows])


def _section(command: tree.Command) -> list[str]:
    blocks = [f"### objstore {command.path}", _markdown(command.description)]
    if not command.subcommands:
        return [*blocks, _usage(command), *_argument_list(command.arguments)]
    subcommands = list(command.walk())[1:]
    shared = _shared_arguments(subcommands)
    blocks += _shared_lists(subcommands, shared)
    for one in subcommands:
        anchor = f'<a id="objstore-{one.path.replace(" ", "-")}"></a>'
        blocks.append(f"{anchor}{_usage(one)}<br>\n{_markdown(one.description)}")
        blocks += _argument_list([own for own in _meanings(one) if own not in shared])
    return blocks


def _meanings(command: tree.Command) -> list[tree.Argument]:
    """Its arguments, regardless of whether they are required, which the usage line shows."""
    return [replace(one, is_required=False) for one in command.arguments if one.flags != _JSON]


def _shared_lists(commands: list[tree.Command], shared: list[tree.Argument]) -> list[str]:
    """The positional arguments, and then the flags, grouped by the commands that take them."""
    blocks = _argument_list([one for one in shared if not one.flags])
    groups: dict[str, list[tree.Argument]] = {}
    for flag in (one for one in shared if one.flags):
        names = [one.path.partition(" ")[2] for one in commands if flag in _meanings(one)]
        title = "all subcommands" if len(names) == len(commands) else _code_list(names)
        groups.setdefault(title, []).append(flag)
    for title, flags in groups.items():
        blocks += [f"For {title}:", *_argument_list(flags)]
    return blocks


def _shared_arguments(commands: list[tree.Command]) -> list[tree.Argument]:
    """Those that several commands take. Of one name, only the commonest meaning is shared."""
    counts = Counter(argument for one in commands for argument in _meanings(one))
    by_name: dict[object, tree.Argument] = {}
    for argument, count in counts.most_common():
        if count > 1:
            by_name.setdefault(argument.flags or argument.value, argument)
    return list(by_name.values())


def _usage(command: tree.Command) -> str:
    words = [command.path]
    for one in sorted(command.arguments, key=lambda one: bool(one.flags)):
        if one.is_required:
            words.append(_label(one))
        elif not one.flags:
            words.append(f"[{_label(one)}]")
    return f"**`{' '.join(words)}`**"


def _argument_list(arguments: list[tree.Argument]) -> list[str]:
    items = []
    for one in arguments:
        choices = _code_list(one.choices)
        if len(one.choices) > _MAX_CHOICES:
            choices = "see `--help`"
        text = _markdown(one.help) + (f" Choices: {choices}." if choices else "")
        if one.flags != _JSON and not _SELF_EVIDENT.fullmatch(f"{_label(one)}: {text}"):
            items.append(f"- `{_label(one)}`: {text}")
    return ["\n".join(items)] if items else []


def _code_list(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def _label(argument: tree.Argument) -> str:
    return f"{', '.join(argument.flags)} {argument.value}".strip()


def _markdown(text: str) -> str:
    """Escape what Markdown would interpret, outside code spans."""
    return re.sub(r"(`[^`]*`)|[*<|]", lambda found: found[1] or f"&#{ord(found[0])};", text)


if __name__ == "__main__":
    default_environment("DJANGO_SETTINGS_MODULE", "objstore_site.settings")
    django.setup()
    sys.stdout.write(page())
