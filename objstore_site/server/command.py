"""`objstore server`: translates MinIO's command line into settings, and then is `objstore run`."""

from __future__ import annotations

import argparse
import os
import re
import shlex
import sys
from collections.abc import Mapping
from pathlib import Path

from objstore_core.base.config import apply_flags, config, environment, make_path_absolute
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.settings.flags import read_flags, settings_parser
from objstore_core.base.settings.sources import RawValue
from objstore_site.local import __main__ as local
from objstore_site.local.complaint import Complaint
from objstore_site.local.terminal import Terminal
from objstore_site.server import directories, variables

_ADDRESS = re.compile(r"(?:\[([0-9a-fA-F:.]+)\]|([\w.-]*)):([0-9]{1,5})", re.ASCII)
_EVERY_INTERFACE = "0.0.0.0"
# Compose files mount certificates below it, and our image runs as another user.
_MINIO_IMAGE_HOME = Path("/root")


def main() -> int:
    """Run a store; what keeps it from running is one sentence and exit code 1."""
    terminal = Terminal()
    try:
        drives = configure(sys.argv[1:], environment(), terminal)
    except Complaint as why:
        terminal.complain(str(why))
    except ConfigurationError as why:
        terminal.complain(f"The configuration cannot be used: {why.message}")
    else:
        sys.argv[1:] = map(str, drives)
        # `prepare_store` reads it too, in another directory.
        make_path_absolute("MINIO_CONFIG_ENV_FILE")
        return local.main()
    return 1


def configure(argv: list[str], inherited: Mapping[str, str], terminal: Terminal) -> list[Path]:
    """Install the settings, and return the drives. Writes nothing."""
    minio = variables.gather(inherited)
    try:
        argv = [*shlex.split(minio.get("MINIO_OPTS", "")), *argv]
    except ValueError as error:
        raise Complaint(f"MINIO_OPTS cannot be read: {error}.") from None
    arguments = build_parser().parse_intermixed_args(argv)
    flags, _ = read_flags(argv)
    named = directories.expand(arguments.directories or minio.get("MINIO_VOLUMES", "").split())
    apply_flags(flags)
    # Not OBJSTORE_HOME: the image sets that to a directory outside the volume.
    home, drives = directories.layout(named, config().home if "OBJSTORE_HOME" in flags else None)

    given = variables.settings(minio) | _certificate(arguments.certs_dir)
    given |= _address("S3", arguments.address or minio.get("MINIO_ADDRESS"))
    given |= _address("CONSOLE", arguments.console_address or minio.get("MINIO_CONSOLE_ADDRESS"))
    given["OBJSTORE_HOME"] = RawValue(str(home), "the directory")
    if variables.is_off(minio.get("MINIO_BROWSER")):
        given["OBJSTORE_CONSOLE_HOST"] = RawValue("127.0.0.1", "MINIO_BROWSER")
    chosen = {*given, *config().explicit}
    defaults = dict.fromkeys(("OBJSTORE_S3_HOST", "OBJSTORE_CONSOLE_HOST"), _EVERY_INTERFACE)
    if "OBJSTORE_S3_REGION" not in chosen:
        defaults["OBJSTORE_S3_ANY_REGION"] = "true"
    given |= {name: RawValue(text, name) for name, text in defaults.items() if name not in chosen}
    apply_flags(given | {name: value for name, value in flags.items() if name != "OBJSTORE_CONFIG"})

    if ignored := variables.ignored(minio):
        terminal.complain(f"These variables have no effect: {', '.join(ignored)}.")
    if "OBJSTORE_ROOT_ACCESS_KEY" not in chosen:
        terminal.complain(
            f"MINIO_ROOT_USER is not set; the root key is in {home}/credentials.json."
        )
    if drives:
        terminal.say(f"The database and the keys are in {home}. Copy its keys to another disk.")
    return drives


def _address(service: str, text: str | None) -> dict[str, RawValue]:
    if not text:
        return {}
    if not (match := _ADDRESS.fullmatch(text.strip())):
        raise Complaint(f"The address {text!r} is neither HOST:PORT nor :PORT.")
    return {
        f"OBJSTORE_{service}_HOST": RawValue(match[1] or match[2] or _EVERY_INTERFACE, text),
        f"OBJSTORE_{service}_PORT": RawValue(match[3], text),
    }


def _certificate(named: Path | None) -> dict[str, RawValue]:
    directory = named or _default_certificates()
    if directory is None:
        return {}
    files = {"CERT": directory / "public.crt", "KEY": directory / "private.key"}
    for file in files.values():
        if not os.access(file, os.R_OK):
            raise Complaint(f"TLS needs {file}, which is missing or cannot be read.")
    return {f"OBJSTORE_TLS_{kind}_FILE": RawValue(str(f), str(f)) for kind, f in files.items()}


def _default_certificates() -> Path | None:
    """The first of MinIO's directories that has a certificate, or may hide one from this user."""
    for home in (Path(os.path.expanduser("~")), _MINIO_IMAGE_HOME):
        directory = home / ".minio" / "certs"
        if any(os.path.lexists(directory / name) for name in ("public.crt", "private.key")):
            return directory
        for path in (directory.parent, directory):
            if os.path.isdir(path) and not os.access(path, os.X_OK):
                raise Complaint(
                    f"{path} may hold a certificate, but user {os.getuid()} cannot read it."
                    " Change its owner, or remove it to serve without TLS."
                )
    return None


def build_parser() -> argparse.ArgumentParser:
    """The command's parser, also for the command reference and shell completion."""
    parser = argparse.ArgumentParser(
        prog="objstore server",
        usage="objstore server [OPTION ...] DIR{1...N}",
        description="Start a whole store in the place of `minio server`. Ctrl-C stops it.",
        parents=[settings_parser()],
        allow_abbrev=False,
    )
    parser.add_argument(
        "directories",
        nargs="*",
        metavar="DIR",
        help="The data directories; default: MINIO_VOLUMES.",
    )
    parser.add_argument("--address", help="[HOST]:PORT of S3; default: :9000.")
    parser.add_argument("--console-address", help="[HOST]:PORT of the console; default: :9001.")
    parser.add_argument("--certs-dir", "-S", type=Path, help="Holds public.crt and private.key.")
    parser.add_argument("--quiet", action="store_true", help="Accepted, without any effect.")
    return parser
