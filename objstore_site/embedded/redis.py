"""An embedded Redis on a Unix socket: delivery of job ids, nothing that may not be lost."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
from pathlib import Path
from urllib.parse import quote

import psutil

from objstore_core.base.config import environment
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_site.embedded import programs
from objstore_site.embedded.postgres import is_alive
from objstore_site.home.membership import REDIS_PORT, Membership
from objstore_site.system import pid_files, privileges
from objstore_site.system.waiting import wait_until

LONGEST_SOCKET_DIRECTORY = 107 - len("/redis.sock")


class EmbeddedRedis:
    """One redis-server in one directory, without persistence."""

    def __init__(
        self,
        directory: Path,
        *,
        log: Path | None = None,
        shared: Membership | None = None,
        pem: str = "",
    ) -> None:
        assert len(str(directory)) <= LONGEST_SOCKET_DIRECTORY, directory
        self.directory = directory
        self.socket = directory / "redis.sock"
        self.log = log
        self.shared = shared
        self._pem = pem
        self.process: psutil.Process | subprocess.Popen[bytes] | None = None

    def url(self, database: int = 0) -> str:
        """Where it is."""
        if self.shared is not None:
            return self.shared.shared_redis_url
        return f"unix://{quote(str(self.socket))}?db={database}"

    def start(self, *, timeout_s: float = 60) -> None:
        """Start it, or adopt the one that survived in this directory; wait till it answers."""
        self.directory.mkdir(parents=True, exist_ok=True)
        self.process = None

        def answers() -> bool:
            if not is_alive(self.process):
                if isinstance(self.process, subprocess.Popen):
                    code = self.process.returncode
                    raise RuntimeError(f"Redis ended with exit code {code}: {self._last_line()}")
                self.process = self.survivor() or self._launch()
            return self._answers()

        wait_until(answers, what="Redis to start", timeout_s=timeout_s)

    def survivor(self) -> psutil.Process | None:
        """The living redis-server of this directory, whoever started it."""
        return pid_files.owner(self.directory / "redis.pid", "redis-server")

    def ask_to_stop(self) -> None:
        """Begin to stop a server that we started, so that `stop` need not wait for it."""
        if isinstance(self.process, subprocess.Popen):
            self.process.terminate()

    def stop(self, *, timeout_s: float = 20) -> None:
        """Stop it; nothing in it is worth a wait."""
        server = self.process or self.survivor()
        self.process = None
        if server is None:
            return
        try:
            server.send_signal(signal.SIGTERM)
            server.wait(timeout_s)
        except psutil.TimeoutExpired, subprocess.TimeoutExpired:
            server.kill()
            server.wait(timeout_s)
        except psutil.NoSuchProcess:
            pass

    def _launch(self) -> subprocess.Popen[bytes]:
        settings = {
            "port": "0",
            "unixsocket": str(self.socket),
            "unixsocketperm": "700",
            "dir": str(self.directory),
            "pidfile": str(self.directory / "redis.pid"),
            "daemonize": "no",
            "save": "",
            "appendonly": "no",
            "hz": "4",  # wake-ups a second while it is idle
            "databases": "64",
            "logfile": str(self.log) if self.log else "",
        }
        command = [str(programs.redis_server())]
        if self.shared is not None:
            # In a file, because every user can read a command line.
            private = self.directory / "redis.conf"
            replace_durably(private, f"requirepass {self.shared.password}\n")
            command.append(str(private))
            settings |= {"port": str(REDIS_PORT), "bind": self.shared.address}
        if self._pem:
            pem = self.directory / "server.pem"
            replace_durably(pem, self._pem)
            settings |= {"port": "0", "tls-port": str(REDIS_PORT), "tls-auth-clients": "no"}
            settings |= {"tls-cert-file": str(pem), "tls-key-file": str(pem)}
        for name, value in settings.items():
            command += [f"--{name}", value]
        return subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            preexec_fn=privileges.dying_with(os.getpid(), signal.SIGTERM),
            cwd=self.directory,
            # Redis exits if the environment names a locale that is not installed.
            env=environment({"LC_ALL": "C"}),
        )

    def _last_line(self) -> str:
        text = (
            self.log.read_text(errors="replace")
            if self.log and strict_paths.is_file(self.log)
            else ""
        )
        return text.strip().rpartition("\n")[2] or "it logged nothing"

    def _answers(self) -> bool:
        """Without the client library, which would stay in the runner's memory."""
        try:
            with socket.socket(socket.AF_UNIX) as client:
                client.settimeout(5)
                client.connect(str(self.socket))
                client.sendall(b"PING\r\n")
                # It answers only after it has opened all its ports.
                return client.recv(64).startswith((b"+PONG", b"-NOAUTH"))
        except OSError:
            return False
