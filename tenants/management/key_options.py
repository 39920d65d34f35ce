"""The options that choose a new access key's id and secret."""

from __future__ import annotations

import sys
from argparse import ArgumentParser
from pathlib import Path

from django.core.management.base import CommandError

from objstore_django.commands import Options


def add_options(parser: ArgumentParser) -> None:
    """There is no option for the secret itself, since other users can see a command line."""
    parser.add_argument("--access-key", metavar="ID", help="The key's id (default: generated).")
    parser.add_argument(
        "--secret-key-file",
        metavar="FILE",
        help="A file with the key's secret, or - for standard input (default: generated).",
    )


def chosen(options: Options) -> tuple[str | None, str | None]:
    """The id and the secret; None for one that is to be generated."""
    key_id, file, secret = options["access_key"], options["secret_key_file"], None
    if file is not None:
        try:
            text = sys.stdin.read() if file == "-" else Path(file).read_text(encoding="utf-8")
        except (OSError, UnicodeError) as error:
            raise CommandError(f"Cannot read the secret from {file}: {error}") from None
        secret = text.removeprefix("\ufeff").rstrip("\r\n")
    if "" in (key_id, secret):
        raise CommandError("A chosen access key id or secret must not be empty.")
    return key_id, secret
