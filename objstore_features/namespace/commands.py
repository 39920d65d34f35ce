"""Runs a management command in the cell that it is about."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import orjson
from django.core.management import get_commands, load_command_class
from django.core.management.base import CommandError

from buckets.models import NamespaceEntry
from objstore_core.base.errors import CellUnavailable, InvalidRequest
from objstore_core.base.request_context import acting_as
from objstore_core.django_helpers.commands import NounCommand, Options, command_context
from objstore_features.namespace import membership
from objstore_features.namespace.directory import propagation
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

_IDENTITY_NOUNS = frozenset(
    {"tenant", "user", "key", "token", "group", "role", "policy", "oidc", "session", "totp",
     "identity", "ssh_key"}
)  # fmt: skip
_READING_VERBS = frozenset({"list", "show", "host"})
# These name a bucket with the option `bucket`; `bucket` itself with `name`.
_BUCKET_NOUNS = frozenset(
    {"website", "lifecycle", "lock", "access_log", "inventory", "replication", "tier", "tiering",
     "cdn", "durability", "audit"}
)  # fmt: skip
# Django's own, and what only the calling process can use.
_LOCAL_OPTIONS = frozenset({"does", "stdout", "stderr"})

# The output, the cells that lack a change of identities, and `NounCommand.failure`.
_Outcome = tuple[str, list[str], tuple[str, int] | None]


def run(command: NounCommand, noun: str, options: Options) -> str:
    """The command's output."""
    if noun not in _IDENTITY_NOUNS | _BUCKET_NOUNS | {"bucket"}:
        return command.output_of(options)
    here = membership.load()
    cell = None if here is None else _cell_for(here, noun, options)
    if here is None or cell is None:
        return command.output_of(options)
    if cell == here.cell:
        output, behind = _run_here(command, noun, options)
    else:
        output, behind, command.failure = _run_in(here, cell, noun, options)
    if behind:
        command.stderr.write(propagation.warning(behind))
    return output


@operation
def run_command(noun: str, options: dict[str, Any]) -> _Outcome:
    here = membership.require()
    if (
        noun not in _IDENTITY_NOUNS | _BUCKET_NOUNS | {"bucket"}
        or _cell_for(here, noun, options) != here.cell
    ):
        raise CellUnavailable("The cells disagree about where this command runs. Try again.")
    command = load_command_class(get_commands()[noun], noun)
    assert isinstance(command, NounCommand)
    try:
        with acting_as(command_context(f"{noun} {options['verb']}")):
            options["does"] = command.verb_named(options["verb"])
            return *_run_here(command, noun, options), command.failure
    except CommandError as error:
        raise InvalidRequest(str(error)) from None


def _cell_for(here: Membership, noun: str, options: Mapping[str, Any]) -> str | None:
    if noun in _IDENTITY_NOUNS:
        return None if options["verb"] in _READING_VERBS else here.directory
    name = options.get("name" if noun == "bucket" else "bucket")
    if not isinstance(name, str) or "\0" in name:
        return None
    return NamespaceEntry.objects.filter(name=name).values_list("cell", flat=True).first()


def _run_here(command: NounCommand, noun: str, options: Options) -> tuple[str, list[str]]:
    output = command.output_of(options)
    return output, propagation.propagate() if noun in _IDENTITY_NOUNS else []


def _run_in(here: Membership, cell: str, noun: str, options: Options) -> _Outcome:
    sent = {name: value for name, value in options.items() if name not in _LOCAL_OPTIONS}
    try:
        # The other cell would get a dict or a text in place of these, and might misread it.
        orjson.dumps(
            sent, option=orjson.OPT_PASSTHROUGH_DATACLASS | orjson.OPT_PASSTHROUGH_DATETIME
        )
        output, behind, failure = calls.call(
            here, cell, run_command.__name__, timeout_s=None, noun=noun, options=sent
        )
    except orjson.JSONEncodeError:
        raise InvalidRequest(f"Run this command on a host of the cell {cell}.") from None
    except CellUnavailable:
        if noun in _IDENTITY_NOUNS:
            raise calls.directory_unavailable(here) from None
        raise
    return output, behind, failure
