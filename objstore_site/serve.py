"""Every process of the store, started singly: `objstore serve ROLE`.

Here: what each role is made of and how it is set up; the local runner, compose and systemd all
start processes through this. Not here: what the roles do.

Most roles go on as another module within a moment: what only the others need is loaded by name.
"""

from __future__ import annotations

import argparse
import importlib
import os
import runpy
import signal
import subprocess
import sys
from collections.abc import Callable, Sequence
from typing import Any

from objstore_core.base import host_limits, memory_plan
from objstore_core.base.config import config, default_environment, environment
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.base.isolation import python_command
from objstore_core.base.observability import logs
from objstore_core.base.settings.flags import consume_flags, settings_parser
from objstore_site import locks
from objstore_site.home import membership
from objstore_site.home.drives import (
    all_drives,
    node_count,
    node_drives,
    remembered_drives,
)
from objstore_site.processes import job_runtime, listeners, worker_pools
from objstore_site.processes.readiness import announce
from objstore_site.processes.usable import refuse_unusable_settings
from objstore_site.running import reach_running_store
from objstore_site.startup import copies
from objstore_site.system import exit_codes, privileges
from objstore_site.system.marks import MARK
from storage_nodes.node import added_drives

# Background work yields to the data path where Linux compares processes. Where it compares sessions
# first (sched(7), "The autogroup feature"), each keeps its share.
BACKGROUND_NICE = 10


def gateway(arguments: argparse.Namespace) -> None:
    """The S3 gateway."""
    _module("processes.safety").refuse_unsafe_database(config())
    _module("processes.gateway").serve(config())


def swift(arguments: argparse.Namespace) -> None:
    """The OpenStack Swift API."""
    _module("processes.safety").refuse_unsafe_database(config())
    _module("processes.gateway").serve_swift(config())


def sftp(arguments: argparse.Namespace) -> None:
    """The SFTP server."""
    _module("processes.safety").refuse_unsafe_database(config())
    _module("processes.gateway").serve_sftp(config())


def cell(arguments: argparse.Namespace) -> None:
    """The port for other cells of a namespace. It waits until the store has joined one."""
    _module("processes.safety").refuse_unsafe_database(config())
    _module("cell.process").serve(config())


def console(arguments: argparse.Namespace) -> None:
    """The web console."""
    _module("processes.safety").refuse_unsafe_database(config())
    os.nice(BACKGROUND_NICE // 2)
    _module("console.web").serve_console(config())


def node(arguments: argparse.Namespace) -> None:
    """A storage node for the given drives."""
    settings = config().nodes
    if arguments.node.isdecimal():
        arguments.number, arguments.node = int(arguments.node), ""
    port = settings.port + arguments.number - 1
    own_name = membership.node_name(config().home, arguments.number)
    name = arguments.node or arguments.name or own_name
    if copies.find(config().home) and not locks.has_runner(config().home):
        copies.own_drives(config().home, all_drives(config().home))
    paths = node_drives(config(), arguments.number)
    if registered := added_drives.read(config().home / "nodes" / name):
        is_set_up = remembered_drives(config().home) or any(
            strict_paths.exists(path) for path in paths
        )
        paths = paths if name == own_name and is_set_up else registered
    drives = arguments.drives or map(str, paths)
    _become("storage_nodes.node", "--node", name, "--port", str(port), "--drives", *drives)


def worker(arguments: argparse.Namespace) -> None:
    """Background jobs: both pools of Celery workers, one of them, or the given queues."""
    if getattr(arguments, "direct", False):
        os.nice(BACKGROUND_NICE)
        _module("processes.django_apps")
        importlib.import_module("workers.runtime.direct").serve(worker_pools.limits(config().jobs))
        return
    if arguments.queues:
        options = worker_pools.prefork_options(arguments.concurrency or config().jobs.workers)
        options += ["--queues", arguments.queues, "--hostname", f"{arguments.queues}@%h"]
    elif arguments.pool:
        options = worker_pools.celery_options(arguments.pool, config().jobs, arguments.concurrency)
    else:
        sys.exit(worker_pools.run_both(arguments.concurrency))
    os.nice(BACKGROUND_NICE)
    # Nobody listens to what workers would tell one another.
    _celery("worker", *options, "--without-gossip", "--without-mingle", "--without-heartbeat")


def beat(arguments: argparse.Namespace) -> None:
    """The scheduler of periodic jobs."""
    os.nice(BACKGROUND_NICE)
    _celery("beat", "--scheduler", "workers.runtime.beat:RowScheduler")


def dispatcher(arguments: argparse.Namespace) -> None:
    """Sends due jobs to Celery and monitors nodes and drives."""
    os.nice(BACKGROUND_NICE // 2)
    with_beat = getattr(arguments, "with_beat", False)
    if with_beat:
        announce(config(), "beat")
    flags = {"--with-beat": with_beat, "--direct": getattr(arguments, "direct", False)}
    _become("objstore_site.manage", "dispatch", *(flag for flag, is_on in flags.items() if is_on))


def metrics(arguments: argparse.Namespace) -> None:
    """The metrics port."""
    os.nice(BACKGROUND_NICE)
    _become("objstore_site.processes.metrics_port")


ROLES: dict[str, Callable[[argparse.Namespace], None]] = {
    role.__name__: role
    for role in (gateway, swift, sftp, cell, console, node, worker, dispatcher, beat, metrics)
}


def main(argv: Sequence[str] | None = None) -> None:
    """Start one role; what cannot be used is one sentence and exit code 1."""
    given = list(sys.argv[1:] if argv is None else argv)
    arguments = build_parser().parse_args(settings_parser().parse_known_args(given)[1])
    default_environment("DJANGO_SETTINGS_MODULE", "objstore_site.settings")
    try:
        consume_flags(given)
        membership.apply()
        copies.refuse_shared_servers(config())
        reach_running_store()
        # Roles that become another program, or fork workers, hand the addresses on.
        default_environment("DATABASE_URL", config().database.url)
        default_environment("REDIS_URL", config().redis.url)
        logs.set_up(arguments.role, config().logs.level)
        refuse_unusable_settings(config())
        memory_plan.set_layout(_layout(arguments.role))
        listeners.record(config(), arguments.role)
        announce(config(), arguments.role)
        if getattr(arguments, "with_metrics", False):
            _start_metrics_port(arguments.role)
        ROLES[arguments.role](arguments)
    except ConfigurationError as why:
        sys.exit(f"{arguments.role} cannot start: {why.message}")


def _layout(role: str) -> memory_plan.Layout:
    current, has_runner = config(), MARK in environment()
    is_shared = has_runner or "OBJSTORE_MEMORY_LIMIT" in current.explicit
    is_direct = job_runtime.inherited() is job_runtime.JobRuntime.THREADS
    return memory_plan.Layout(
        role=role,
        is_alone=not is_shared and host_limits.has_own_memory_limit(),
        nodes=node_count(current),
        job_processes=1 if is_direct else current.jobs.workers + 1,  # with the external pool
    )


def _start_metrics_port(role: str) -> None:
    """In a child process, not a thread: several roles fork, and would inherit its socket."""
    is_set = "OBJSTORE_METRICS_ROLES" in config().explicit
    subprocess.Popen(
        [*python_command("objstore_site.serve"), "metrics"],
        env=environment({} if is_set else {"OBJSTORE_METRICS_ROLES": role}),
        preexec_fn=privileges.dying_with(os.getpid(), signal.SIGTERM),
    )


def build_parser() -> argparse.ArgumentParser:
    """The command's parser, also for the command reference and shell completion."""
    parser = argparse.ArgumentParser(
        prog="objstore serve",
        description="Start one process of a cluster.",
        epilog="Every role also takes the settings flags that `objstore help settings` lists.",
    )
    roles = parser.add_subparsers(dest="role", required=True)
    for name, role in ROLES.items():
        one = roles.add_parser(name, help=role.__doc__, description=role.__doc__)
        if name != "metrics":
            one.add_argument(
                "--with-metrics", action="store_true", help="also serve this home's metrics port"
            )
        if name in ("dispatcher", "worker"):  # for the runner of a store with one drive
            one.add_argument("--direct", action="store_true", help=argparse.SUPPRESS)
        if name == "dispatcher":
            one.add_argument("--with-beat", action="store_true", help="also queue periodic jobs")
        if name == "node":
            one.add_argument("node", nargs="?", default="", help="short for --number or --name")
            one.add_argument("--number", type=int, default=1, help="node number on this host")
            one.add_argument("--name", help="node name in the cluster")
            one.add_argument("--drives", nargs="*", help="drive directories")
        if name == "worker":
            which = one.add_mutually_exclusive_group()
            which.add_argument(
                "--pool",
                choices=worker_pools.POOLS,
                help="only the store's own jobs, or only those that call outside parties",
            )
            which.add_argument("--queues", metavar="QUEUE", help="job queues to consume")
            one.add_argument(
                "--concurrency",
                type=int,
                help="most processes (OBJSTORE_JOBS_WORKERS), or threads of the external pool",
            )
    return parser


def _module(name: str) -> Any:
    return importlib.import_module(f"objstore_site.{name}")


def _celery(command: str, *options: str) -> None:
    # Loaded first: Celery would prefer packages of the same names in the working directory.
    _module("celery")
    level = config().logs.level
    _become("celery", "--quiet", "-A", "objstore_site", command, "--loglevel", level, *options)


def _become(module: str, *arguments: str) -> None:
    """Go on as `python -m MODULE ARGUMENTS`."""
    sys.argv[1:] = arguments
    runpy.run_module(module, run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    with exit_codes.reported():
        main()
