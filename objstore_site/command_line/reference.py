"""The command reference: `python -m objstore_site.command_line.reference > docs/commands.md`."""

from __future__ import annotations

import re
import sys
from collections import Counter
from pathlib import Path

import django

from objstore_core.base.config import default_environment
from objstore_site.command_line import catalogue, tree

_JSON = ("--json",)
_MAX_CHOICES = 20


def page() -> str:
    """The whole page. Django must be set up."""
    commands = tree.commands()
    opening = Path(__file__).with_name("reference_opening.md").read_text().rstrip()
    blocks = [opening.replace("<!-- common commands -->", _command_table(catalogue.COMMON))]
    blocks += _argument_list(tree.settings_flags())
    for title, group in catalogue.GROUPS.items():
        blocks += [f"## {title}", _command_table(group)]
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
        return [*blocks, _usage(command, []), *_argument_list(command.arguments)]
    subcommands = list(command.walk())[1:]
    shared = _shared_arguments(subcommands)
    if listed := _argument_list(shared):
        blocks += ["Several subcommands take these arguments:", *listed]
    for one in subcommands:
        anchor = f'<a id="objstore-{one.path.replace(" ", "-")}"></a>'
        blocks.append(f"{anchor}{_usage(one, shared)}<br>\n{_markdown(one.description)}")
        blocks += _argument_list([own for own in one.arguments if own not in shared])
    return blocks


def _shared_arguments(commands: list[tree.Command]) -> list[tree.Argument]:
    """Those that several commands take. Of one name, only the commonest meaning is shared."""
    counts = Counter(argument for one in commands for argument in one.arguments)
    by_name: dict[object, tree.Argument] = {}
    for argument, count in counts.most_common():
        if count > 1:
            by_name.setdefault(argument.flags or argument.value, argument)
    return sorted(by_name.values(), key=lambda one: bool(one.flags))


def _usage(command: tree.Command, shared: list[tree.Argument]) -> str:
    words = [command.path]
    for one in sorted(command.arguments, key=lambda one: (bool(one.flags), one.flags == _JSON)):
        if one.is_required:
            words.append(_label(one))
        elif not one.flags or one in shared or one.flags == _JSON:
            words.append(f"[{_label(one)}]")
    return f"**`{' '.join(words)}`**"


def _argument_list(arguments: list[tree.Argument]) -> list[str]:
    items = []
    for one in arguments:
        choices = ", ".join(f"`{choice}`" for choice in one.choices)
        if len(one.choices) > _MAX_CHOICES:
            choices = "see `--help`"
        text = _markdown(one.help) + (f" Choices: {choices}." if choices else "")
        if one.flags != _JSON:
            items.append(f"- `{_label(one)}`: {text}")
    return ["\n".join(items)] if items else []


def _label(argument: tree.Argument) -> str:
    return f"{', '.join(argument.flags)} {argument.value}".strip()


def _markdown(text: str) -> str:
    """Escape what Markdown would interpret, outside code spans."""
    return re.sub(r"(`[^`]*`)|[*<|]", lambda found: found[1] or f"&#{ord(found[0])};", text)


if __name__ == "__main__":
    default_environment("DJANGO_SETTINGS_MODULE", "objstore_site.settings")
    django.setup()
    sys.stdout.write(page())
