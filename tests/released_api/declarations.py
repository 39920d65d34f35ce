"""Finds the names and signatures that a release declares, without running its code."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from inspect import Parameter

FUNCTION = ast.FunctionDef | ast.AsyncFunctionDef


@dataclass
class Declaration:
    """A value, function or class. `parameters` is None if no signature is known."""

    parameters: list[Parameter] | None = None
    is_async: bool | None = None
    is_property: bool = False
    members: dict[str, Declaration] = field(default_factory=dict)


class Source:
    """The parsed modules of one release."""

    def __init__(self, modules: dict[str, str]) -> None:
        self.scopes = {name: _bindings(ast.parse(text).body) for name, text in modules.items()}

    def declarations(self, module: str) -> dict[str, Declaration]:
        """Return what the module defines, and the imports that it lists in `__all__`."""
        scope = self.scopes[module]
        exported = re.findall(r"\w+", ast.unparse(scope["__all__"])) if "__all__" in scope else ()
        return {
            name: self._declare(module, node)
            for name, node in scope.items()
            if not isinstance(node, str) or name in exported
        }

    def _declare(self, module: str, node: ast.AST | str) -> Declaration:
        if isinstance(node, ast.ClassDef):
            return self._declare_class(module, node)
        if not isinstance(node, FUNCTION):
            return Declaration()
        if re.search(r"property$|\.setter$", _text(node.decorator_list), re.M):
            return Declaration(is_property=True)
        return Declaration(_parameters(node.args), isinstance(node, ast.AsyncFunctionDef))

    def _declare_class(self, module: str, node: ast.ClassDef) -> Declaration:
        members, fields = {}, {}
        for owner in self._ancestors(module, node):
            members = dict.fromkeys(_instance_attributes(owner), Declaration()) | members
            for name, member in _bindings(owner.body).items():
                is_method = isinstance(member, FUNCTION)
                members[name] = self._declare(module, member) if is_method else Declaration()
                if members[name].parameters and "staticmethod" not in _text(member.decorator_list):
                    del members[name].parameters[0]
            fields |= {one.name: one for one in _fields(owner)}
        if "__init__" in members:
            return Declaration(members["__init__"].parameters, members=members)
        # A library's base class or decorator may add a constructor.
        is_known = fields or not (node.bases or node.decorator_list)
        return Declaration([*fields.values()] if is_known else None, members=members)

    def _ancestors(self, module: str, node: ast.ClassDef) -> Iterator[ast.ClassDef]:
        """Yield the base classes that the release defines, and then the class."""
        for base in reversed(node.bases):
            first, dot, rest = ast.unparse(base).partition("[")[0].partition(".")
            bound = self.scopes[module].get(first)
            path = (bound if isinstance(bound, str) else f"{module}.{first}") + dot + rest
            location, _, name = path.rpartition(".")
            parent = self.scopes.get(location, {}).get(name)
            if isinstance(parent, ast.ClassDef) and parent is not node:
                yield from self._ancestors(location, parent)
        yield node


def _bindings(body: list[ast.stmt]) -> dict[str, ast.AST | str]:
    """Map each name to the statement that defines it, or to the path that it is imported from."""
    names: dict[str, ast.AST | str] = {}
    for node in body:
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                names[node.name] = node
            case ast.AnnAssign(target=ast.Name(id=name)):
                names[name] = node
            case ast.Assign():
                for target in node.targets:
                    parts = getattr(target, "elts", [target])
                    names |= {part.id: node for part in parts if isinstance(part, ast.Name)}
            case ast.ImportFrom():
                names |= {one.asname or one.name: f"{node.module}.{one.name}" for one in node.names}
            case ast.Try():
                names |= _bindings(node.body)
            case ast.If():
                # A name that only one branch binds may not exist on this machine.
                first, second = _bindings(node.body), _bindings(node.orelse)
                names |= {name: second[name] for name in first if name in second}
    return names


def _instance_attributes(node: ast.ClassDef) -> Iterator[str]:
    for method in node.body:
        if isinstance(method, FUNCTION) and method.name in ("__init__", "__post_init__"):
            for child in ast.walk(method):
                match child:
                    case ast.Attribute(value=ast.Name(id="self"), ctx=ast.Store()):
                        yield child.attr


def _parameters(arguments: ast.arguments) -> list[Parameter]:
    positional = arguments.posonlyargs + arguments.args
    optional = positional[len(positional) - len(arguments.defaults) :]
    keywords = zip(arguments.kwonlyargs, arguments.kw_defaults, strict=True)
    optional += [argument for argument, default in keywords if default]
    by_kind = {
        Parameter.POSITIONAL_ONLY: arguments.posonlyargs,
        Parameter.POSITIONAL_OR_KEYWORD: arguments.args,
        Parameter.VAR_POSITIONAL: [arguments.vararg],
        Parameter.KEYWORD_ONLY: arguments.kwonlyargs,
        Parameter.VAR_KEYWORD: [arguments.kwarg],
    }
    return [
        Parameter(argument.arg, kind, default=... if argument in optional else Parameter.empty)
        for kind, group in by_kind.items()
        for argument in filter(None, group)
    ]


def _fields(node: ast.ClassDef) -> Iterator[Parameter]:
    """Yield the parameters of a generated constructor, such as a dataclass has."""
    header = _text([*node.decorator_list, *node.bases, *node.keywords])
    if not re.search(r"\b(dataclass|NamedTuple|Struct)\b", header):
        return
    for statement in node.body:
        if not isinstance(statement, ast.AnnAssign):
            continue
        annotation = ast.unparse(statement.annotation)
        value = ast.unparse(statement.value) if statement.value else ""
        if "KW_ONLY" in annotation:
            header += " kw_only=True"
        elif "ClassVar" not in annotation and "init=False" not in value:
            # `setting` made required fields up to 0.4.0.
            is_required = not value or re.match(r"setting\(|(\w+\.)?field\((?!.*default)", value)
            is_keyword = "kw_only=True" in header + value
            yield Parameter(
                statement.target.id,
                Parameter.KEYWORD_ONLY if is_keyword else Parameter.POSITIONAL_OR_KEYWORD,
                default=Parameter.empty if is_required else ...,
            )


def _text(nodes: list[ast.AST]) -> str:
    return "\n".join(map(ast.unparse, nodes))
