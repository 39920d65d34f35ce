"""Which function does a family's work.

A handler is a generator function: `(subject, cursor, context) -> Iterator[Step]`. It may run twice,
also at once, or stop after any step; it resumes from the cursor of the last saved step.
"""

from __future__ import annotations

import importlib
import importlib.util
import pkgutil
from collections.abc import Callable, Iterator
from typing import Any

from objstore_core.jobs.catalogue import Family
from objstore_core.jobs.step import Step
from workers.runtime.context import Context

Handler = Callable[[str, Any, Context], Iterator[Step]]

HANDLERS: dict[str, Handler] = {}
_PACKAGE = "workers.handlers"


def handles(family: Family) -> Callable[[Handler], Handler]:
    """Declare the decorated generator function as the work of `family`."""

    def register(handler: Handler) -> Handler:
        assert family.name not in HANDLERS, family.name
        HANDLERS[family.name] = handler
        return handler

    return register


def handler_of(name: str) -> Handler | None:
    """The work of a family, declared by `workers.handlers.<subject>.<family>`; None if missing."""
    if name not in HANDLERS:
        for subject in pkgutil.iter_modules(importlib.import_module(_PACKAGE).__path__):
            module = f"{_PACKAGE}.{subject.name}.{name}"
            if importlib.util.find_spec(module) is not None:
                importlib.import_module(module)
    return HANDLERS.get(name)
