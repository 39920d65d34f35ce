"""The quota and rate limit options of `tenant set`, `bucket set` and `key set`."""

from __future__ import annotations

from argparse import ArgumentParser

from django.core.management.base import CommandError

from objstore_core.base.errors import InvalidArgument
from objstore_core.django_helpers.commands import Options
from objstore_core.tenants import limits

_OPTIONS = {
    "quota_bytes": ("--quota", "SIZE", "Most bytes, such as 10GiB; or none."),
    "quota_objects": ("--quota-objects", "COUNT", "Most objects; or none."),
    "rate_limit": ("--rate-limit", "RATE", "Most requests per second; or none."),
}


def add_options(parser: ArgumentParser, *names: str) -> None:
    for name in names or _OPTIONS:
        flag, metavar, text = _OPTIONS[name]
        parser.add_argument(flag, dest=name, metavar=metavar, help=text)


def changes(options: Options, *, required: bool = False) -> limits.Changes:
    given = {}
    for name, (flag, _, _) in _OPTIONS.items():
        if (text := options.get(name)) is None:
            continue
        if not text.strip():  # an unset shell variable must not remove a limit
            raise CommandError(f"{flag}: Give a value, or none.")
        try:
            given[name] = limits.parse(name, text)
        except InvalidArgument as error:
            raise CommandError(f"{flag}: {error.message}") from None
    if required and not given:
        flags = [flag for name, (flag, _, _) in _OPTIONS.items() if name in options]
        raise CommandError(f"Specify {' or '.join(flags)}.")
    return given
