"""`objstore run`, which is also `make run`."""

from __future__ import annotations

import argparse
import errno
import importlib
import os
import sys
from contextlib import suppress
from pathlib import Path

from objstore_core.base import notices
from objstore_core.base.config import apply_flags, config, environment, preview_home
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.settings.flags import read_flags, settings_parser
from objstore_core.base.settings.sources import RawValue
from objstore_site import locks
from objstore_site.home import membership, minio_settings, remembered
from objstore_site.local.announcer import announce_refusal
from objstore_site.startup.facts import Invocation
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.complaint import Complaint


def main(invocation: Invocation | None = None) -> int:
    """Run a store; what keeps it from running is one sentence and exit code 1."""
    terminal = Terminal()
    arguments = build_parser().parse_intermixed_args()
    inherited = environment()
    try:
        flags, _ = read_flags(sys.argv[1:])
        apply_flags(flags)
        given = remembered.as_given(flags) if membership.read(config().home) else None
        invocation = invocation or Invocation(chosen_settings=frozenset(config().explicit))
        membership.apply()
        minio_settings.apply(invocation.chosen_settings)
        _default_empty_hosts()
        # Loaded here, where a package that is not installed can be named in a sentence.
        runner = importlib.import_module("objstore_site.local.runner")
        if runner.run(config(), terminal, arguments.drives, given, invocation):
            os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], inherited)
    except (Complaint, RuntimeError) as why:
        return refuse(terminal, str(why))
    except ConfigurationError as why:
        return refuse(terminal, f"The configuration cannot be used: {why.message}")
    except ModuleNotFoundError as why:
        return refuse(
            terminal,
            f"The Python package {why.name} is missing. Install objstore again from its clone"
            " or its wheel.",
        )
    except OSError as why:
        return refuse(terminal, _sentence(why))
    return 0


def refuse(terminal: Terminal, reason: str, home: Path | None = None) -> int:
    """Say why the store does not start, also to a later `objstore status`. Returns 1."""
    terminal.complain(reason)
    home = home or _intended_home()
    with suppress(OSError):
        lock = locks.runner_lock(home)
        owner = lock.read_text().strip() if locks.is_locked(lock) else ""
        if locks.has_runner(home) and owner != str(os.getpid()):
            return 1  # the store is running
        notices.post(home, notices.START, notices.Notice(reason))
    announce_refusal(reason, home)
    return 1


def _intended_home() -> Path:
    """The home of this command line, also if another setting is invalid."""
    flags: dict[str, RawValue] = {}
    with suppress(ConfigurationError):
        flags, _ = read_flags(sys.argv[1:])
    return preview_home(flags)


def build_parser() -> argparse.ArgumentParser:
    """The command's parser, also for the command reference and shell completion."""
    parser = argparse.ArgumentParser(
        prog="objstore run",
        usage="objstore run [OPTION ...] [DRIVE_PATH ...]",
        description="Start a whole store on this machine. Ctrl-C stops it.",
        parents=[settings_parser()],
        allow_abbrev=False,
    )
    parser.add_argument(
        "drives",
        nargs="*",
        metavar="DRIVE_PATH",
        help="One directory per disk, empty at first; remembered for later starts."
        " Default: twelve directories in the home.",
    )
    return parser


def _default_empty_hosts() -> None:
    """The runner connects to these hosts itself, so an empty one cannot mean every interface."""
    hosts = {"OBJSTORE_S3_HOST": config().s3.host, "OBJSTORE_NODES_HOST": config().nodes.host}
    apply_flags({name: RawValue("127.0.0.1", name) for name, host in hosts.items() if not host})


def _sentence(why: OSError) -> str:
    if why.errno == errno.ENOSPC:
        return f"The disk of {config().home} is full."
    where = f" ({why.filename})" if why.filename else ""
    return f"Operating system error: {why.strerror}{where}."


if __name__ == "__main__":
    sys.exit(main())
