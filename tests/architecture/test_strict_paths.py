"""The modules whose type errors are ignored, and so escape the mypy plugin, use `strict_paths`."""

import ast
import re
import tomllib

from tests.architecture.mypy_strict_paths import REPLACEMENTS
from tests.support.repository import REPOSITORY

# Receivers that are no paths: modules, and Django's querysets.
OTHERS = re.compile(r"strict_paths$|rules$|os\.path$|.*\.(objects|filter|exclude)\b")


def test_unchecked_modules_do_not_hide_io_errors():
    overrides = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["tool"]["mypy"][
        "overrides"
    ]
    [modules] = [one["module"] for one in overrides if one.get("ignore_errors")]

    found = [
        f"{module}:{node.lineno}"
        for module in modules
        for node in ast.walk(ast.parse((REPOSITORY / f"{module.replace('.', '/')}.py").read_text()))
        if isinstance(node, ast.Attribute)
        and node.attr in REPLACEMENTS
        and not OTHERS.match(ast.unparse(node.value))
    ]

    assert found == []
