"""Shell completion. A script holds all its candidates, so pressing Tab starts no process.

Each script in `shells/` looks candidates up in a table with these keys:

- `objstore bucket`: the subcommands, or the choices of a positional argument;
- `objstore bucket create -`: the flags;
- `objstore bucket create --ack`: the choices of a flag. Only flags that take a value have a key.

The flags of `objstore` itself apply to every command. Without candidates, files are completed.
"""

from __future__ import annotations

import shlex
from pathlib import Path

from objstore_site.command_line import catalogue, tree

SHELLS = ("bash", "zsh", "fish")

# Each word with its description.
Candidates = dict[str, str]


def script(shell: str) -> str:
    """The completion script for one of `SHELLS`."""
    template = (Path(__file__).with_name("shells") / f"objstore.{shell}").read_text()
    cases = (_case(shell, key, candidates) for key, candidates in _table().items())
    return template.replace("# CASES", "\n        ".join(cases))


def _table() -> dict[str, Candidates]:
    table = {"objstore": catalogue.COMMANDS} | _flags("objstore", tree.settings_flags())
    table["objstore -"]["--help"] = "Show help."
    for top in tree.commands().values():
        for command in top.walk():
            key = f"objstore {command.path}"
            words = {name: one.description for name, one in command.subcommands.items()}
            for argument in command.arguments:
                if not argument.flags:
                    words |= dict.fromkeys(argument.choices, "")
            table |= {key: words} | _flags(key, command.arguments)
        table[f"objstore help {top.path}"] = dict.fromkeys(top.subcommands, "")
    table["objstore help"] = catalogue.COMMANDS | {"settings": "The flags of every command"}
    return table


def _flags(key: str, arguments: list[tree.Argument]) -> dict[str, Candidates]:
    flags = {flag: one for one in arguments for flag in one.flags}
    return {f"{key} -": {flag: one.help for flag, one in flags.items()}} | {
        f"{key} {flag}": dict.fromkeys(one.choices, "") for flag, one in flags.items() if one.value
    }


def _case(shell: str, key: str, candidates: Candidates) -> str:
    short = {word: text.split(". ")[0].rstrip(".") for word, text in candidates.items()}
    if shell == "fish":
        # Unlike in sh, a backslash escapes inside single quotes.
        words = [f"{word}\t{text}".replace("\\", "\\\\") for word, text in short.items()]
        return f"case {shlex.quote(key)}; set found {shlex.join(words)}"
    if shell == "zsh":
        words = [word.replace(":", "\\:") + (text and f":{text}") for word, text in short.items()]
    else:
        words = list(short)
    return f"{shlex.quote(key)}) found=({shlex.join(words)}) ;;"
