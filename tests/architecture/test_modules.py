"""Every module has a docstring, and a package file has nothing else."""

from __future__ import annotations

import ast
import re

from objstore_core.base import isolation
from tests.support.repository import PACKAGES, REPOSITORY, modules

ALL = [str(path.relative_to(REPOSITORY)) for path in modules()]


def _tree(name: str) -> ast.Module:
    return ast.parse((REPOSITORY / name).read_text(), name)


def _has_docstring(name: str) -> bool:
    """Only a file that does not begin with one is parsed."""
    begins_with_one = re.match(r'"""[^"\s]', (REPOSITORY / name).read_text())
    return bool(begins_with_one or ast.get_docstring(_tree(name)))


def test_every_module_begins_with_its_head() -> None:
    headless = [name for name in ALL if not _has_docstring(name)]

    assert headless == []


def test_package_files_hold_a_docstring_only() -> None:
    packages = [name for name in ALL if name.endswith("__init__.py")]
    with_code = [name for name in packages if len(_tree(name).body) != 1]

    # They install the aliases of released names. Those with entry points also pin our packages.
    allowed = sorted(set(PACKAGES) - {"objstore_compat"})
    assert with_code == [f"{name}/__init__.py" for name in allowed]


def test_every_top_level_package_is_pinned() -> None:
    assert set(PACKAGES) == isolation.PACKAGES
