"""The helpers with which modules of 0.5.0 forwarded their released names."""

from collections.abc import Callable, Mapping, Sequence
from importlib import import_module
from typing import Any


def released_name(module: str, name: str, locations: Mapping[str, Sequence[str]]) -> object:
    """Implement a module's `__getattr__`. `locations` lists the names that other modules hold."""
    for location, names in locations.items():
        if name in names:
            return getattr(import_module(location), name)
    raise AttributeError(f"module {module!r} has no attribute {name!r}")


def released_function(location: str, name: str) -> Callable[..., Any]:
    """Return a function or method whose module is imported at the first call."""

    def call(*args: Any, **kwargs: Any) -> Any:
        return getattr(import_module(location), name)(*args, **kwargs)

    return call
