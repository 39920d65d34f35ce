"""The source guards every name that a build of Python or a C library may lack."""

import ast
import re
from pathlib import Path

import pytest

from tests.support.repository import REPOSITORY, modules

LIST = Path(__file__).with_name("portable-names.txt")
PORTABLE = {
    f"{module}.{name}"
    for module, names in re.findall(r"^(\w+): (.*)", LIST.read_text(), re.M)
    for name in names.split()
}
MODULES = {name.partition(".")[0] for name in PORTABLE}


def unguarded(source):
    """Return the names that are neither portable nor guarded.

    A guard is a handler of `AttributeError` around the use, or a `hasattr` in the same file.
    """
    imported = {"libc": "libc", "_libc": "libc"}
    used, attributes, tested = set(), [], []
    nodes = [ast.parse(source)]
    for node in nodes:
        match node:
            case ast.Attribute(value, name):
                attributes.append((value, name))
            case ast.Call(ast.Name("hasattr"), [value, ast.Constant(name)]):
                tested.append((value, name))
            case ast.Call(ast.Attribute(ast.Name("hashlib"), "new"), [ast.Constant(name), *_]):
                used.add(f"hashlib.{name}")
            case ast.Import(names):
                imported |= {one.asname or one.name: one.name for one in names}
            case ast.ImportFrom(module, names) if module in MODULES:
                used |= {f"{module}.{one.name}" for one in names}
        guarded = node.body if handles_attribute_error(node) else ()
        nodes += [child for child in ast.iter_child_nodes(node) if child not in guarded]

    def qualified(pairs):
        for value, name in pairs:
            match value:
                case ast.Name(variable) if imported.get(variable) in MODULES:
                    yield f"{imported[variable]}.{name}"
                case ast.Call(ast.Attribute(_, "CDLL" | "PyDLL"), [ast.Constant(None)]):
                    yield f"libc.{name}"

    return used.union(qualified(attributes)).difference(PORTABLE, qualified(tested))


def handles_attribute_error(node):
    if isinstance(node, ast.Try):
        return any(one.type and "AttributeError" in ast.unparse(one.type) for one in node.handlers)
    if isinstance(node, ast.With):
        return any(re.search(r"suppress\(.*AttributeError", ast.unparse(one)) for one in node.items)
    return False


def test_the_source_uses_only_portable_names_without_a_guard():
    imports_one = re.compile(rf"(import|from) (ctypes|{'|'.join(MODULES)})\b")
    found = [
        f"{path.relative_to(REPOSITORY)}: {name}"
        for path in [*modules(), *REPOSITORY.glob("objstore_*.py")]
        if imports_one.search(source := path.read_text())
        for name in unguarded(source)
    ]

    assert not found, f"Guard these, or add them to {LIST.name} if every build has them: {found}"


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("import socket as s; s.TCP_NOTSENT_LOWAT, s.AF_INET", {"socket.TCP_NOTSENT_LOWAT"}),
        ("from os import pidfd_open", {"os.pidfd_open"}),
        ("hashlib.new('md4')", {"hashlib.md4"}),
        ("_libc.statx(); ctypes.CDLL(None).renameat2()", {"libc.statx", "libc.renameat2"}),
        ("import os\nwith suppress(OSError): os.pidfd_open", {"os.pidfd_open"}),
        ("import os\nwith suppress(AttributeError): os.pidfd_open", set()),
        ("import os\ntry: os.pidfd_open\nexcept AttributeError: os.eventfd", {"os.eventfd"}),
        ("import os\nif hasattr(os, 'pidfd_open'): os.pidfd_open", set()),
    ],
)
def test_uses_and_guards_are_recognized(source, expected):
    assert unguarded(source) == expected
