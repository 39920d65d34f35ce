"""The `objstore` command: dispatches to the local runner, one role, or a management command."""

from __future__ import annotations

import argparse
import importlib
import sys

from core.settings.flags import settings_parser
from core.version import VERSION

# Imported on demand, so that a storage node does not load Django.
_MODULES = {
    "run": "objstore_site.local.__main__",
    "serve": "objstore_site.serve",
    "server": "objstore_site.server.command",
}
_DESCRIPTION = """\
A distributed, S3-compatible object store.

commands:
  run [DRIVE_PATH ...]  start a whole store on this machine
  server DIR{1...N}     the same, with MinIO's command line and variables
  serve ROLE            start one process of a cluster
  tenant, user, key     manage accounts and access keys
  group, role, policy   manage IAM; see also oidc and session
  bucket, drive, jobs   inspect and change buckets, drives and background jobs
  cluster               show status, add hosts, verify data
  keys                  export, import and rotate the master key and the node key
  doctor                check this host and say how to fix what is wrong
  backup                create, list, verify and restore database backups
  rebuild               restore a lost database from the drives
  help                  list all management commands

`objstore COMMAND --help` describes a command."""


def main() -> int:
    """Run the command that `sys.argv` names and return its exit code."""
    parser = argparse.ArgumentParser(
        prog="objstore",
        usage="objstore COMMAND [ARGUMENT ...]",
        description=_DESCRIPTION,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        parents=[settings_parser()],
        allow_abbrev=False,
    )
    parser.add_argument("--version", action="store_true", help="show the version and exit")
    parser.add_argument("command", nargs=argparse.REMAINDER, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.version or arguments.command == ["version"]:
        sys.stdout.write(f"objstore {VERSION}\n")
        return 0
    if not arguments.command:
        parser.print_help()
        return 0
    name = arguments.command[0]
    if name in _MODULES:
        del sys.argv[-len(arguments.command)]
    return importlib.import_module(_MODULES.get(name, "objstore_site.manage")).main() or 0
