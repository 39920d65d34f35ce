"""Storage classes as plain values: the built-in ones, overlaid with the registered ones."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Any, NamedTuple

from buckets.configuration.lifecycle import LifecycleConfiguration
from objstore_core.base.errors import InvalidArgument, InvalidStorageClass

STANDARD = "STANDARD"
CLASS_NAME = re.compile(r"[A-Z][A-Z0-9_-]{0,63}")
# The registered classes as one value, for `with_built_in`.
REGISTERED = """ARRAY(
    SELECT json_build_array(name, coldness, storage_policy, backend <> '', read_through)
    FROM storage_class)"""


class ClassView(NamedTuple):
    """Without a policy or a remote, a class is only a label on data under the bucket's policy."""

    coldness: int
    storage_policy: str = ""
    is_remote: bool = False
    read_through: bool = False


Classes = Mapping[str, ClassView]

BUILT_IN: Classes = {
    STANDARD: ClassView(0),
    "REDUCED_REDUNDANCY": ClassView(100),
    "STANDARD_IA": ClassView(200),
    "INTELLIGENT_TIERING": ClassView(300),
    "ONEZONE_IA": ClassView(400),
    "GLACIER_IR": ClassView(500),
    "GLACIER": ClassView(600),
    "DEEP_ARCHIVE": ClassView(700),
}


def with_built_in(registered: Iterable[Sequence[Any]]) -> Classes:
    return {**BUILT_IN, **{name: ClassView(*rest) for name, *rest in registered}}


def check_transitions(lifecycle: LifecycleConfiguration, classes: Classes) -> None:
    """Each transition of a rule must lead to a known class that is colder than the one before."""
    for rule in lifecycle.rules:
        for transitions in (rule.transitions, rule.noncurrent_transitions):
            names = [one.storage_class for one in sorted(transitions, key=lambda one: one.when)]
            for before, name in pairwise([STANDARD, *names]):
                if name not in classes:
                    raise InvalidStorageClass(f"The storage classes are {', '.join(classes)}.")
                if classes[name].coldness <= classes[before].coldness:
                    raise InvalidArgument(
                        f"{name} is not colder than {before}, so cannot follow it."
                    )
