"""`objstore witness`: the third site of automatic failover for two cells. It stores no objects."""

from __future__ import annotations

import argparse
import asyncio
import signal
import sys
from contextlib import suppress
from pathlib import Path
from subprocess import TimeoutExpired

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument, StoreError
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_core.base.lease_service import WITNESS, LeaseService
from objstore_core.base.settings.flags import consume_flags, settings_parser
from objstore_site.cell.leases import first_start
from objstore_site.cell.leases.member import Member
from objstore_site.failover.members import taken_port
from objstore_site.supervision.child import shorten
from objstore_site.system.network import listening_ip


def build_parser() -> argparse.ArgumentParser:
    """The command's parser, also for the command reference and shell completion."""
    parser = argparse.ArgumentParser(
        prog="objstore witness",
        usage="objstore witness [OPTION ...] [TOKEN]",
        description="Vote in the automatic failover of two cells, from a third site.",
        parents=[settings_parser()],
        allow_abbrev=False,
    )
    parser.add_argument(
        "token",
        nargs="?",
        metavar="TOKEN",
        help="What `namespace set --auto-failover on --witness` printed; - reads it from stdin."
        " It is remembered for later starts.",
    )
    parser.add_argument(
        "--listen",
        metavar="HOST:PORT",
        help="Where it listens, with the next port too. Default: the address in the token.",
    )
    return parser


def main() -> int:
    """Until it is stopped, or etcd exits."""
    arguments = build_parser().parse_args()
    try:
        consume_flags(sys.argv[1:])
        home = config().home
        member = _member(home / "witness", arguments.token, arguments.listen)
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        asyncio.run(first_start.refuse_lost_data(member))
        return _run(member, home)
    except KeyboardInterrupt:
        return 0
    except StoreError as error:
        sys.stderr.write(f"{error.message}\n")
    except (RuntimeError, OSError) as error:
        sys.stderr.write(f"The witness cannot start: {error}\n")
    return 1


def _member(directory: Path, token: str | None, listen: str | None) -> Member:
    saved = directory / "token"
    if token is None and not strict_paths.exists(saved):
        raise InvalidArgument(
            "Give the token that `objstore namespace set --auto-failover on --witness HOST` prints."
        )
    token = sys.stdin.read(64 << 10) if token == "-" else token
    service = LeaseService.from_token(saved.read_text() if token is None else token)
    host, _, port = (listen or service.members[WITNESS]).rpartition(":")
    if not port.isdecimal() or not 0 < int(port) < 65535:
        raise InvalidArgument("--listen takes HOST:PORT.")
    ip = listening_ip(host.strip("[]") or "0.0.0.0")
    if why := taken_port(ip, (int(port), int(port) + 1)):
        raise InvalidArgument(f"{why} Stop an earlier witness, or give --listen.")
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    # The data of other services stays, since this token may be an outdated one.
    (directory / service.id).mkdir(exist_ok=True)
    replace_durably(saved, service.token() + "\n")
    return Member(service, WITNESS, directory / service.id, ip, int(port))


def _run(member: Member, home: Path) -> int:
    log = home / "logs" / "leases.log"
    process = member.start(member.command(), home, log)
    sys.stdout.write(f"The witness listens on ports {member.port} and {member.port + 1}.\n")
    sys.stdout.flush()
    try:
        while True:
            with suppress(TimeoutExpired):
                process.wait(60)
                sys.stderr.write(f"etcd has exited. See {log}.\n")
                return 1
            shorten(log)
    except KeyboardInterrupt:
        return 0
    finally:
        process.kill()
        process.wait()
