"""Checks a release's declarations against the objects that importing them gives today."""

import dis
import inspect
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from inspect import Parameter

from tests.released_api.declarations import Declaration

POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
MISSING = object()


def module_breaks(path: str, declarations: dict[str, Declaration]) -> Iterator[str]:
    """Describe each public name of a module that is gone or refuses a released call."""
    try:
        module = import_module(path)
    except ImportError as error:
        yield f"{path}: cannot be imported ({error})"
        return
    for name in filter(_is_public, declarations):
        current = getattr(module, name, MISSING)
        if current is MISSING:
            yield f"{path}.{name}: removed"
            continue
        yield from _call_breaks(f"{path}.{name}", declarations[name], current)
        if inspect.isclass(current):
            yield from _member_breaks(f"{path}.{name}", declarations[name].members, current)


def _is_public(name: str) -> bool:
    return name == "__call__" or not (name.startswith("_") or name in ("log", "logger", "Meta"))


def _member_breaks(path: str, members: dict[str, Declaration], owner: type) -> Iterator[str]:
    for name in filter(_is_public, members):
        current = next((vars(base)[name] for base in owner.__mro__ if name in vars(base)), MISSING)
        if current is MISSING:
            if not any(name in _instance_attributes(base) for base in owner.__mro__):
                yield f"{path}.{name}: removed"
        elif members[name].is_property and inspect.isfunction(current):
            yield f"{path}.{name}: is no longer a property"
        else:
            if isinstance(current, classmethod) or inspect.isfunction(current):
                current = current.__get__(object(), owner)
            yield from _call_breaks(f"{path}.{name}", members[name], current)


@cache
def _instance_attributes(owner: type) -> set[str]:
    """Return the attributes that methods assign, and the fields of forms and serializers."""
    names = set(inspect.get_annotations(owner))
    for name, member in vars(owner).items():
        if name in ("declared_fields", "_declared_fields"):
            names.update(member)
        elif inspect.isfunction(member):
            instructions = dis.get_instructions(inspect.unwrap(member))
            names.update(one.argval for one in instructions if one.opname == "STORE_ATTR")
    return names


def _call_breaks(path: str, released: Declaration, current: object) -> Iterator[str]:
    if released.parameters is None:
        return
    if not callable(current):
        yield f"{path}: is no longer callable"
        return
    signature, function = inspect.signature(current), inspect.unwrap(current)
    is_async = inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function)
    returned = str(signature.return_annotation)
    is_awaitable = is_async or any(one in returned for one in ("Awaitable", "Coroutine", "Future"))
    if released.is_async not in (None, is_async, is_awaitable):
        yield f"{path}: is {'now' if is_async else 'no longer'} async"
    elif problem := _signature_problem(released.parameters, signature):
        yield f"{path}: {problem}"


def _signature_problem(released: list[Parameter], signature: inspect.Signature) -> str | None:
    """Try the longest and the shortest released call, by position and by keyword."""
    current = signature.parameters.values()
    for parameter in released:
        if parameter.kind in VARIADIC and all(one.kind != parameter.kind for one in current):
            return f"no longer takes {parameter}"
    named = [one for one in released if one.kind not in VARIADIC]
    for given in (named, [one for one in named if one.default is one.empty]):
        for kinds in (POSITIONAL, [Parameter.POSITIONAL_ONLY]):
            args = [one for one in given if one.kind in kinds]
            kwargs = {one.name: one for one in given if one.kind not in kinds}
            try:
                bound = signature.bind(*args, **kwargs)
            except TypeError as error:
                return str(error)
            for name, value in bound.arguments.items():
                kind = getattr(value, "kind", None)
                if kind == Parameter.POSITIONAL_OR_KEYWORD and value.name != name:
                    return f"{name!r} has taken the position of {value.name!r}"
    return None
