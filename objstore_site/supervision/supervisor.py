"""Keeps a set of child processes and their servers running, and stops them."""

from __future__ import annotations

import errno
import os
import select
import signal
import socket
from collections.abc import Callable, Iterable, Sequence
from time import monotonic
from types import FrameType
from typing import Protocol

from objstore_core.base.config import Config
from objstore_site.supervision import adoption
from objstore_site.supervision.child import Child, shorten
from objstore_site.supervision.crashes import Crashes
from objstore_site.supervision.on_demand import AvailableRoles
from objstore_site.supervision.terminal import Terminal

STOP_WITHIN_S = 30.0
LOOK_EVERY_S = 0.5
# A single store hears of exits and demand at once, and polls only for logs and a namespace.
IDLE_LOOK_EVERY_S = 2.0


class StopRequested(BaseException):
    """SIGINT or SIGTERM arrived while the supervisor was interruptible."""


class Restartable(Protocol):
    """Servers that are supervised beside the children."""

    def start_again(self) -> list[str]:
        """Start those that have died, and return their names."""


class Supervisor:
    """It knows nothing of what its children do. A second stop signal kills them."""

    def __init__(self, config: Config, terminal: Terminal, *, is_in_cluster: bool) -> None:
        self._config, self._is_in_cluster = config, is_in_cluster
        self._roles = AvailableRoles()
        self._wakeup = -1
        self.terminal = terminal
        self.children: list[Child] = []
        self.servers: Restartable | None = None
        self.crashes = Crashes()
        self.after_restarts: Callable[[], None] = lambda: None
        self.stop_signals = 0
        self.is_interruptible = False

    def listen_to_signals(self) -> None:
        """Count stop signals from now on, and let any signal end a `sleep`."""
        self._wakeup, writing = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        signal.set_wakeup_fd(writing, warn_on_full_buffer=False)
        for one in (signal.SIGINT, signal.SIGTERM):
            signal.signal(one, self._on_stop)
        if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # as under nohup
            signal.signal(signal.SIGHUP, self._on_stop)
        signal.signal(signal.SIGCHLD, lambda signum, frame: None)

    def launch(self, children: Iterable[Child]) -> None:
        """Start these, and supervise them."""
        for child in children:
            self.children.append(child)
            child.launch()
        self._roles.update(self._config, self.children)

    def tick(self) -> None:
        """Restart what has died, rotate the logs, and sleep until something may need attention."""
        with adoption.reaping_orphan():
            self.restart_dead()
        for child in self.children:
            child.shorten_log()
            for pid in child.lost_workers():
                self._report_death(child.name, f"worker {pid} died; restarting", "its workers die")
        for name in ("postgresql", "redis"):
            shorten(self._config.home / "logs" / f"{name}.log")
        must_poll = self._is_in_cluster or any(child.start_again_at for child in self.children)
        watched = [one for child in self.children for one in child.descriptors()]
        self.sleep(LOOK_EVERY_S if must_poll else IDLE_LOOK_EVERY_S, watched)

    def restart_dead(self) -> None:
        """Start the children whose back-off has passed, and the servers that have died."""
        for child in self.children:
            if (how := child.death()) is not None:
                wait_s = child.start_again_at - monotonic()
                cause = f"{how}: {child.last_words()}" if (child.exit_code or 0) > 0 else how
                self._report_death(child.name, f"died ({how}); restarting in {wait_s:.1f} s", cause)
            if child.is_due():
                child.start()
                if child.deaths and child.name not in self.crashes.repeating():
                    self.terminal.step(child.name, "restarted")
        self._roles.update(self._config, self.children)
        self.restart_servers()

    def restart_servers(self) -> None:
        """A server that fails to start is tried at the next call. A single host's EIO is raised."""
        try:
            for name in self.servers.start_again() if self.servers else ():
                self._report_death(name, "died; restarted", "it is restarted each time")
        except (RuntimeError, OSError) as error:
            if isinstance(error, OSError) and error.errno == errno.EIO and not self._is_in_cluster:
                raise
            self._report_death("servers", f"cannot be restarted yet: {error}", str(error))
            self.sleep(2.0)
        self.after_restarts()

    def _report_death(self, name: str, line: str, cause: str) -> None:
        if self.crashes.note(name, cause):
            self.terminal.step(name, line)

    def withdraw_roles(self) -> None:
        """Stop announcing the dormant children as available."""
        self._roles.update(self._config, ())

    def stop(self, group: Sequence[Child]) -> None:
        """Stop these together, and no longer supervise them."""
        for child in group:
            self.children.remove(child)
            child.ask_to_stop()
        self.wait_for(group)

    def wait_for(self, group: Sequence[Child]) -> None:
        """Wait for them to exit, and kill those that take too long."""
        deadline = monotonic() + STOP_WITHIN_S
        while any(child.process and child.process.poll() is None for child in group):
            if monotonic() > deadline or self.stop_signals > 1:
                break
            self.sleep(0.05)
        for child in group:
            if not child.finish(within_s=0):
                self.terminal.step(child.name, "did not stop in time and was killed")

    def sleep(self, seconds: float, watched: Sequence[socket.socket] = ()) -> None:
        """Until the time is over, a signal comes, a child dies or a socket is readable."""
        descriptors = [self._wakeup, *(one.fileno() for one in watched)]
        if self._wakeup in select.select(descriptors, [], [], seconds)[0]:
            os.read(self._wakeup, 4096)

    def _on_stop(self, signum: int, frame: FrameType | None) -> None:
        self.stop_signals += 1
        if self.is_interruptible:
            self.is_interruptible = False
            raise StopRequested
