"""Every command that a message names is accepted when it is pasted."""

import argparse
import ast
import re
import shlex
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from objstore_core.base import pasteable
from objstore_core.base.config import config, override
from objstore_core.base.settings.flags import read_flags
from objstore_site.command_line.tree import parser_of
from tests.support.repository import REPOSITORY

HOME = Path("/srv/the owner's store")
PACKAGES = ("objstore_*", "objects", "buckets", "storage_nodes", "workers")
FILLED_IN = "FILLED"


def texts(node):
    if isinstance(node, ast.JoinedStr):
        yield "".join(
            one.value if isinstance(one, ast.Constant) else FILLED_IN for one in node.values
        )
    elif isinstance(node, ast.Constant):
        yield str(node.value)
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from texts(child)


def printed_commands():
    """Each with whether its sentence tells the reader to run it, or only mentions it."""
    for file in (one for name in PACKAGES for one in REPOSITORY.glob(f"{name}/**/*.py")):
        if "`objstore " in (source := file.read_text()):
            for text in texts(ast.parse(source)):
                for verb, line, again in re.findall(
                    r"(\w*) ?`(objstore [^`]+)`( (?:\w+ )?again)?", text
                ):
                    yield line, verb.lower() in ("run", "see", "with", "use") and not again


def test_they_all_parse_and_name_the_home(monkeypatch):
    def refuse(parser, message):
        raise ValueError(message)

    monkeypatch.setattr(argparse.ArgumentParser, "error", refuse)
    commands, parser, wrong = set(printed_commands()), cache(parser_of), {}
    for line, is_to_run in commands:
        with override(replace(config(), home=HOME)):
            words = shlex.split(pasteable.command(line))[1:]
        flags, (name, *rest) = read_flags(words)
        if name in ("help", "server", "completion", FILLED_IN) or re.search("--help|--home", line):
            continue
        assert flags["OBJSTORE_HOME"].text == str(HOME), line
        try:
            parser(name).parse_args(rest)
        except Exception as error:
            is_placeholder = re.search(rf"{FILLED_IN}|'[A-Z_]+'", str(error))
            if not is_placeholder and (is_to_run or not re.search("required|expected", str(error))):
                wrong[line] = str(error)
    assert len(commands) > 100
    assert not wrong, "\n".join(map(str, wrong.items()))


@pytest.mark.parametrize(
    ("message", "completed"),
    [
        ("Run `objstore doctor`.", "Run `objstore doctor --home /h`."),
        ("`objstore a -- b`, `objstore c`", "`objstore a --home /h -- b`, `objstore c --home /h`"),
        ("Run `objstore run` there, or `objstore run` on h2.", None),
        ("`objstore server /data` or `objstore status --home /x`", None),
    ],
)
def test_only_commands_for_this_home_get_it(message, completed):
    with override(replace(config(), home=Path("/h"))):
        assert pasteable.text(message) == (completed or message)
