"""Which processes make up the store on this machine, and what each is told.

Here: the list, in the order of starting. Not here: starting anything.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Sequence
from functools import cached_property, partial
from pathlib import Path

from objstore_core.base import activation
from objstore_core.base.config import Config, environment
from objstore_site.home.directory import Home
from objstore_site.processes import job_runtime, listeners
from objstore_site.processes.connections import JOURNAL_WORKERS
from objstore_site.running import Servers
from objstore_site.supervision.child import Child
from objstore_site.supervision.fork_server import ForkServer, Independent
from objstore_site.supervision.interpreter import Interpreter, Starter
from objstore_site.supervision.on_demand import OnDemand, WithSockets
from objstore_site.system.installation import REPOSITORY
from objstore_site.system.marks import MARK

# glibc keeps freed memory in an arena per thread, and what large bodies leave there makes a process
# grow without end. Gateways and workers, which need their buffers again at once, then keep more of
# it themselves (objstore_core/base/io/malloc.py). The image and the units say the same.
MALLOC = {
    "MALLOC_ARENA_MAX": "2",
    "MALLOC_MMAP_THRESHOLD_": "262144",
    "MALLOC_TRIM_THRESHOLD_": "1048576",
}
STORAGE = ["worker", "--pool", "storage"]
EXTERNAL = ["worker", "--pool", "external"]
# The journal is seconds behind at most, whatever the other jobs are at.
JOURNAL = ["worker", "--queues", "journal", "--concurrency", str(JOURNAL_WORKERS)]
# Doors first, so that nothing new arrives; nodes last, since everybody else hands work over to
# them.
DOORS, WORK, NODES = 1, 2, 3


class Plan:
    """The processes of one store."""

    def __init__(self, config: Config, home: Home, servers: Servers) -> None:
        self._config = config
        self._home = home
        self._nodes = config.cluster.nodes
        self._has_swift = config.swift.port is not None
        runtime = job_runtime.choose(config)
        # Whether one worker runs all jobs, without Celery.
        self.is_direct = runtime is job_runtime.JobRuntime.THREADS
        inherited = _inherited(config, home, servers) | {job_runtime.VARIABLE: runtime.value}
        self._fresh = Interpreter(environment=inherited, directory=REPOSITORY)
        self.fork_server = ForkServer(self._fresh, home.logs / "fork-server.log")

    def preparing(self, drives: Sequence[Path], *channel: socket.socket) -> Child:
        """Prepares the whole database or, given a channel, takes the steps requested there."""
        command = ["objstore_site.manage", "prepare_store", "--nodes"]
        if drives:
            command += ["--drives", *map(str, drives)]
        starter = WithSockets(self.fork_server, list(channel))
        return Child("prepare", command, starter, self._home.logs / "prepare.log", DOORS)

    def flushing(self) -> Child:
        """Copies the last changes to the journal, once nothing on this host writes any more."""
        command = ["objstore_site.manage", "flush_journal"]
        return Child("journal", command, self.fork_server, self._home.logs / "flush.log", WORK)

    def nodes(self) -> list[Child]:
        """The storage nodes; they need nothing else to run."""
        return [
            self._serving(
                f"node-{number}", NODES, self._independent(), "node", "--number", str(number)
            )
            for number in range(1, self._nodes + 1)
        ]

    def doors(self, *announcer: socket.socket) -> list[Child]:
        """What a client waits for, and who tells it where the drives are."""
        children = [self._serving("gateway", DOORS, self._independent(), "gateway")]
        if self._has_swift:
            children.append(self._server("swift", self._independent()))
        if self._config.sftp.port is not None:
            children.append(self._server("sftp", self._independent()))
        waking = WithSockets(
            self.fork_server, [*(end for end, _ in self._wake_ups.values()), *announcer]
        )
        role = ["dispatcher", "--with-beat", *(["--direct"] if self.is_direct else [])]
        return [*children, self._serving("dispatcher", DOORS, waking, *role)]

    def background(self) -> list[Child]:
        """Everything that may come a second later."""
        servers = [self._server(role, self.fork_server) for role in ("console", "metrics")]
        if self.is_direct:
            return [self._worker("worker", "storage", ["worker", "--direct"]), *servers]
        return [
            self._worker("worker-journal", "journal", JOURNAL),
            self._worker("worker", "storage", STORAGE),
            self._worker("worker-external", "external", EXTERNAL),
            *servers,
        ]

    def cell_port(self) -> Child:
        """Only for a store that has joined a namespace."""
        return self._serving("cell", DOORS, self.fork_server, "cell")

    @cached_property
    def _wake_ups(self) -> dict[str, tuple[socket.socket, socket.socket]]:
        """For each worker pool, the dispatcher's and the runner's end of a socket pair."""
        pools = activation.WORKER_POOLS if self._config.cluster.idle_s else ()
        if self.is_direct:
            return dict.fromkeys(pools, socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM))
        return {pool: socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM) for pool in pools}

    def _worker(self, name: str, pool: str, role: Sequence[str]) -> Child:
        child = self._serving(name, WORK, self.fork_server, *role)
        return self._on_demand(child, "worker", lambda: [self._wake_ups[pool][1]])

    def _server(self, role: str, starter: Starter) -> Child:
        child = self._serving(role, DOORS, starter, role)
        return self._on_demand(child, role, partial(listeners.open_for, self._config, role))

    def _on_demand(
        self, child: Child, role: str, open_sockets: Callable[[], list[socket.socket]]
    ) -> Child:
        if not self._config.cluster.idle_s:
            return child
        return OnDemand(
            name=child.name,
            command=child.command,
            starter=WithSockets(self.fork_server, []),
            log=child.log,
            stop_order=child.stop_order,
            may_shrink=True,
            role=role,
            open_sockets=open_sockets,
        )

    def _independent(self) -> Starter:
        return Independent(self.fork_server, self._fresh)

    def _serving(self, name: str, stop_order: int, starter: Starter, *role: str) -> Child:
        log = self._home.logs / f"{name}.log"
        command = ["objstore_site.serve", *role]
        return Child(name, command, starter, log, stop_order, may_shrink=role[0] == "worker")


def _inherited(config: Config, home: Home, servers: Servers) -> dict[str, str]:
    """What every process of the store inherits."""
    return environment(
        {
            **servers.failover_settings(config),
            "OBJSTORE_HOME": str(home.path),
            "DATABASE_URL": servers.database_url,
            "REDIS_URL": servers.redis_url,
            "OBJSTORE_NODES_SOCKET_DIR": str(_node_sockets(config, home)),
            "DJANGO_SETTINGS_MODULE": "objstore_site.settings",
            "PYTHONUNBUFFERED": "1",
            MARK: str(home.path),
            # A process that changes its title leaves the mark behind it alone.
            "SPT_NOENV": "1",
            **MALLOC,
        }
    )


def _node_sockets(config: Config, home: Home) -> Path:
    """The configured directory, unless it is the default and its paths would be too long."""
    configured = config.nodes.socket_dir
    return home.sockets() if configured == home.run else configured
