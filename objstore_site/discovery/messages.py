"""What listed hosts tell each other. See docs/formats/cluster.md."""

from __future__ import annotations

from enum import StrEnum, auto
from typing import Any

import msgspec


class State(StrEnum):
    """What a host's home and drives hold."""

    EMPTY = auto()
    SINGLE = auto()  # a store that is no cluster yet
    INCOMPLETE = auto()  # parts of a store, such as its drives without the home
    MEMBER = auto()


class Greeting(msgspec.Struct, frozen=True, kw_only=True):
    """A host about itself. `store` and `name` are empty if it does not know them."""

    version: int = 1
    address: str
    hosts: tuple[str, ...]
    state: State
    store: str = ""
    name: str = ""
    has_database: bool = False
    # The removed host whose address the operator gives to this one.
    replaces: str = ""


class Answer(msgspec.Struct, frozen=True, kw_only=True):
    """The other host about itself and, if it is running, about the host that asked."""

    host: Greeting
    is_running: bool = False
    is_primary: bool = False
    # The name under which the roster has the asking host, or last had it.
    known_as: str = ""
    removed_as: str = ""
    # Without an invitation, why there is none yet.
    delay: str = ""
    invitation: dict[str, Any] | None = None
    is_founding: bool = False
    # From a waiting host: the hosts with data that it knows of, but does not list.
    unlisted: tuple[str, ...] = ()
