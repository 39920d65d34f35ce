"""The runner's part in telling the owner: it prints the monitor's lines, and stands in for it."""

from __future__ import annotations

import json
import socket
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from time import monotonic

from objstore_core.base import notices
from objstore_core.base.config import config, environment
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.isolation import python_command
from objstore_core.base.settings.values import path_text
from objstore_features.health import messages
from objstore_features.health.problems import Problem, State, subject_of
from objstore_site.supervision.crashes import Crashes
from objstore_site.supervision.terminal import Terminal

# Longer than the slowest round of the monitor.
SILENT_FOR_S, _REPEAT_EVERY_S, _SEND_WITHIN_S = 180.0, 600.0, 75.0
_VARIABLES = ("OBJSTORE_NOTIFY_URLS", "OBJSTORE_NOTIFY_URLS_FILE")


class Announcer:
    """The dispatcher's monitor gets `channel`."""

    def __init__(self, terminal: Terminal, crashes: Crashes) -> None:
        self._terminal, self._crashes = terminal, crashes
        self._lines, self.channel = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._heard_at, self._send_at = monotonic(), 0.0
        self._is_starting = True
        self._own: dict[str, Problem] = {}
        self._sending: subprocess.Popen[bytes] | None = None

    def note_started(self) -> None:
        self._is_starting, self._heard_at = False, monotonic()

    def poll(self) -> None:
        """Never waits."""
        with suppress(BlockingIOError):
            while True:
                line, self._heard_at = self._lines.recv(1 << 16, socket.MSG_DONTWAIT), monotonic()
                if line:
                    self._terminal.say(line.decode(errors="replace"))
        crashing = self._crashes.repeating()
        is_silent = monotonic() > self._heard_at + SILENT_FOR_S
        own = {name: _crash(name, cause) for name, cause in crashing.items()}
        if is_silent and "dispatcher" not in crashing:
            own[""] = self._silence()
        if own.keys() != self._own.keys():
            self._print_changes(own)
        if (is_silent or "dispatcher" in crashing) and monotonic() >= self._send_at:
            self._send_at = monotonic() + _REPEAT_EVERY_S
            self._sending = _start_sending(list(own.values()), config().home)
        if self._sending is not None:
            self._sending.poll()

    def _silence(self) -> Problem:
        if self._is_starting:
            text = f"The store has not started yet. Its last step was: {self._terminal.last_step}"
            return Problem(State.STOPPED, text, "", "start-waiting")
        text = "The dispatcher has not checked the store for three minutes."
        return Problem(State.DEGRADED, text, "", "not-monitored")

    def _print_changes(self, own: dict[str, Problem]) -> None:
        for name in own.keys() - self._own.keys():
            self._terminal.say(messages.began_line(own[name]))
        for name in self._own.keys() - own.keys():
            self._terminal.say(messages.ended_line(self._own[name]))
        self._own, self._send_at = own, 0.0
        text = " ".join(one.problem for name, one in own.items() if name)
        notice = notices.Notice(text, _read_logs(), is_critical=True) if text else None
        notices.post(config().home, notices.CRASHES, notice)


def announce_refusal(reason: str, home: Path) -> None:
    """Returns when the message has been sent. A repeated refusal is sent once a day."""
    text = f"The store does not start. {reason}"
    problem = Problem(State.STOPPED, text, "", "start-refused", subject_of(reason))
    if process := _start_sending([problem], home):
        with suppress(subprocess.TimeoutExpired, KeyboardInterrupt):
            process.wait(_SEND_WITHIN_S)
        process.kill()


def _crash(name: str, cause: str) -> Problem:
    text = f"Repeated crashes of {name}: {cause.rstrip('.')}."
    return Problem(State.DEGRADED, text, _read_logs(), "process-crashing")


def _read_logs() -> str:
    return f"Read its log in {config().home / 'logs'}."


def _start_sending(problems: Sequence[Problem], home: Path) -> subprocess.Popen[bytes] | None:
    """None if there are no addresses."""
    variables = environment()
    try:
        has_addresses = bool(config().notify.urls or config().notify.urls_file)
    except ConfigurationError:  # which must not stop the message about it
        kept = (*_VARIABLES, "OBJSTORE_CRYPTO_MASTER_KEY_FILE", "OBJSTORE_OUTBOUND_CA_FILE")
        variables = {
            k: v for k, v in variables.items() if k in kept or not k.startswith("OBJSTORE_")
        }
        has_addresses = any(map(variables.get, _VARIABLES))
    with suppress(OSError):
        has_addresses = has_addresses or bool((home / notices.ADDRESSES_FILE).stat().st_size)
    if has_addresses:
        variables["OBJSTORE_HOME"] = path_text(home)
        document = json.dumps([asdict(one) for one in problems])
        with suppress(OSError):
            command = [*python_command("objstore_site.status.announcing"), document]
            return subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL)
    return None
