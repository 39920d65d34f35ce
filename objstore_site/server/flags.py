"""The flags of `minio server`, including those that its help does not show."""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from pathlib import Path

from objstore_core.base.settings.flags import settings_parser

SWITCHES_WITHOUT_EFFECT = ("quiet", "anonymous", "json", "compat", "no-compat", "log-compress")
OPTIONS_WITHOUT_EFFECT = (
    "ftp", "listeners", "interface", "shutdown-timeout", "idle-timeout",
    "read-header-timeout", "conn-user-timeout", "dns-cache-ttl", "max-idle-conns-per-host",
    "crossdomain-xml", "memlimit", "send-buf-size", "recv-buf-size", "log-dir", "log-size",
    "log-prefix",
)  # fmt: skip
_WITHOUT_EFFECT = (*SWITCHES_WITHOUT_EFFECT, *OPTIONS_WITHOUT_EFFECT)
_NAMES = (
    *_WITHOUT_EFFECT,
    "address",
    "console-address",
    "sftp",
    "certs-dir",
    "config-dir",
    "config",
    "help",
)


def build_parser() -> argparse.ArgumentParser:
    """The command's parser, also for the command reference and shell completion."""
    parser = argparse.ArgumentParser(
        prog="objstore server",
        usage="objstore server [OPTION ...] DIR{1...N}",
        description="Start a whole store in the place of `minio server`. Ctrl-C stops it."
        " MINIO_ROOT_USER and MINIO_ROOT_PASSWORD set the root key and the dashboard's log-in.",
        epilog="MinIO's other flags, such as --quiet, are accepted and have no effect.",
        parents=[settings_parser()],
        allow_abbrev=False,
    )
    add = parser.add_argument
    add(
        "directories",
        nargs="*",
        metavar="DIR",
        help="The data directories, or those of all hosts as http://host{1...4}/data; default:"
        " MINIO_VOLUMES.",
    )
    add("--address", help="[HOST]:PORT of S3; default: :9000.")
    add("--console-address", help="[HOST]:PORT of the console; default: :9001, or a free port.")
    add("--certs-dir", "-S", type=Path, help="Holds public.crt and private.key.")
    add("--no-tls", action="store_true", help="Allow plain HTTP for a store that has served TLS.")
    add(
        "--erasure-coding",
        action="store_true",
        help="Keep twelve drives in a single DIR instead of one, so that damage is repaired.",
    )
    add(
        "--dry-run",
        action="store_true",
        help="Only report what a start on MinIO's drives would do.",
    )
    add(
        "--accept-unreadable",
        type=int,
        default=0,
        metavar="COUNT",
        help="Start on MinIO's drives although up to so many versions cannot be read.",
    )
    add(
        "--minio-changes",
        choices=("use", "ignore"),
        help="If MinIO has written since the switch: switch again, or go on without its changes.",
    )
    add("--rejoin", metavar="NAME", help="Let this emptied host take the address of a removed one.")
    add("--config-dir", "-C", type=Path, help="Its subdirectory certs is the default --certs-dir.")
    add(
        "--sftp",
        action="append",
        metavar="KEY=VALUE",
        help="Serve SFTP, with address=[HOST]:PORT, ssh-private-key=FILE or MinIO's other keys.",
    )
    for name in SWITCHES_WITHOUT_EFFECT:
        add(f"--{name}", action="store_true", help=argparse.SUPPRESS)
    for name in OPTIONS_WITHOUT_EFFECT:
        add(f"--{name}", metavar="VALUE", help=argparse.SUPPRESS)
    return parser


def normalize(argv: list[str]) -> Iterator[str]:
    """Rewrite Go's spellings, `-address X` and `--quiet=true`, for argparse."""
    for word in argv:
        name = word.lstrip("-").partition("=")[0]
        if not word.startswith("-") or name not in _NAMES:
            yield word
        elif name in SWITCHES_WITHOUT_EFFECT:
            yield f"--{name}"
        else:
            yield f"--{word.lstrip('-')}"


def ignored(arguments: argparse.Namespace) -> list[str]:
    """The given flags that have no effect."""
    return [f"--{name}" for name in _WITHOUT_EFFECT if getattr(arguments, name.replace("-", "_"))]
