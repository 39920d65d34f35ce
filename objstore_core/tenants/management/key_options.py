"""The options that choose a new access key's id and secret."""

from __future__ import annotations

import sys
from argparse import ArgumentParser, ArgumentTypeError
from pathlib import Path

from django.core.management.base import CommandError

from objstore_core.django_helpers.commands import Options


def add_options(parser: ArgumentParser, *, with_plain_secret: bool = False) -> None:
    """New commands have no option for the secret itself, since other users see a command line."""
    parser.add_argument("--access-key", metavar="ID", help="The key's id (default: generated).")
    secret = parser.add_mutually_exclusive_group()
    if with_plain_secret:
        secret.add_argument("--secret-key", help="Use this secret instead of a generated one.")
    secret.add_argument(
        "--secret-key-file",
        metavar="FILE",
        dest="chosen_secret",
        type=_read_secret,
        help="A file with the key's secret, or - for standard input (default: generated).",
    )


def chosen(options: Options) -> tuple[str | None, str | None]:
    """The id and the secret; None for one that is to be generated."""
    key_id, secret = options["access_key"], options.get("chosen_secret")
    if "" in (key_id, secret):
        raise CommandError("A chosen access key id or secret must not be empty.")
    return key_id, secret


def _read_secret(file: str) -> str:
    """While parsing, because in a namespace the command may run on a host of another cell."""
    try:
        text = sys.stdin.read() if file == "-" else Path(file).read_text(encoding="utf-8")
    except (OSError, UnicodeError) as error:
        raise ArgumentTypeError(f"Cannot read the secret from {file}: {error}") from None
    return text.removeprefix("\ufeff").rstrip("\r\n")
