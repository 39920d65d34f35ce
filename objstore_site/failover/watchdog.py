"""Stops the servers of a member that cannot write, if the other members can.

Patroni renews its lease without any disk, and the agent hangs with the disk. This process opens no
file outside /proc after its start, and imports nothing of the store. The agent sends it a line of
JSON each second; see `watchdog_link.py`.
"""

from __future__ import annotations

import base64
import encodings.idna  # noqa: F401  the first connection would load it from the disk
import http.client
import json
import os
import select
import signal
import ssl
import sys
import time
from contextlib import closing, suppress
from typing import Any

# Seconds without a completed write until the other members are told, and until this one gives way.
REPORT_AFTER_S, STOP_AFTER_S = 8, 20
# The same if their own disks were slow lately: the load would follow the role.
STOP_AMONG_SLOW_AFTER_S = 90
# One to be promoted, and one to confirm its commits.
NEEDED_STANDBYS = 2
_TIMEOUT_S = 2.0
_LEADER = b"/service/objstore/leader"


def should_stop(stalled_s: float, reports: list[dict[str, Any]]) -> bool:
    """`reports` are those of the other members that answer."""
    able = list(filter(_can_take_over, reports))
    if any(one["is_failover_paused"] or one["roster"]["recovering"] for one in reports):
        return False
    if stalled_s < STOP_AMONG_SLOW_AFTER_S:
        able = [one for one in able if one["is_steady"]]
    return stalled_s >= STOP_AFTER_S and len(able) >= NEEDED_STANDBYS


def _can_take_over(report: dict[str, Any]) -> bool:
    """A standby of a hung primary may have stopped streaming, but its server runs."""
    if not report.get("can_write") or report["damage"] or report["is_cloning"]:
        return False
    is_running = report["is_streaming"] or report["has_replayed_its_wal"] or report["is_primary"]
    return bool(is_running and report["has_quorum"])


def process_fields(pid: int | str) -> list[str]:
    """The fields of /proc/PID/stat from the state on; empty if there is no such process."""
    with suppress(OSError), open(f"/proc/{pid}/stat", "rb") as file:
        return file.read().rpartition(b")")[2].decode().split()
    return []


def start_time(pid: int) -> str:
    """It tells a process from a later one with its id."""
    return "".join(process_fields(pid)[19:20])


def kill_with_children(pid: int, started: str) -> bool:
    """False if it had ended, or cannot be killed.

    Left to itself, a backend would hang while it logs that its postmaster is gone.
    """
    if start_time(pid) != started:
        return False
    try:
        os.kill(pid, signal.SIGSTOP)  # so that it forks no more
        children = [one for one in os.listdir("/proc") if process_fields(one)[1:2] == [str(pid)]]
        for one in (*filter(str.isdigit, children), str(pid)):
            with suppress(ProcessLookupError):
                os.kill(int(one), signal.SIGKILL)
    except OSError:
        return False
    return True


class Watchdog:
    def __init__(self, context: ssl.SSLContext) -> None:
        self._context = context
        self._state: dict[str, Any] = {}
        self._stalled_s, self._has_stopped = 0.0, False

    def hear(self, state: dict[str, Any]) -> None:
        """Take the agent's line."""
        if state["is_primary"] and not self._state.get("is_primary"):
            self._stalled_s = min(self._stalled_s, REPORT_AFTER_S)  # time for a switchover
        self._state = state
        if not state["fault"]:
            self._stalled_s, self._has_stopped = 0.0, False

    def tick(self, elapsed_s: float) -> None:
        """Time in which this process did not run either, as in a paused VM, hardly counts."""
        state = self._state
        self._stalled_s += min(elapsed_s, 2 * _TIMEOUT_S)
        if not state or self._stalled_s < REPORT_AFTER_S:
            return
        fault = [state["name"], state["fault"] or "hangs"]
        answers = (self._post(ip, port, "/disk-fault", fault) for ip, port in state["agents"])
        if not (should_stop(self._stalled_s, list(filter(None, answers))) and state["fails_over"]):
            return
        if state["is_primary"]:
            self._state = state | {"is_primary": False}
            self._give_way(state)
        elif not self._has_stopped and fault[1] == "hangs" and "etcd" in state["servers"]:
            kill_with_children(*state["servers"]["etcd"])  # its clients would read stale values
        self._has_stopped = True

    def _give_way(self, state: dict[str, Any]) -> None:
        servers = state["servers"]
        killed = {name for name in servers if kill_with_children(*servers[name])}
        # Otherwise a server may run that the agent never saw, so the lease must run out.
        if killed >= {"patroni", "postgres"}:
            key, name = (
                base64.b64encode(one).decode() for one in (_LEADER, state["name"].encode())
            )
            release = {
                "compare": [{"key": key, "target": "VALUE", "value": name}],
                "success": [{"request_delete_range": {"key": key}}],
            }
            for ip, _ in state["agents"] * 2:  # etcd may have to elect a leader first
                if self._post(ip, state["etcd_port"], "/v3/kv/txn", release):
                    break

    def _post(self, ip: str, port: int, path: str, body: object) -> Any:
        made = http.client.HTTPSConnection(ip, port, timeout=_TIMEOUT_S, context=self._context)
        with suppress(OSError, http.client.HTTPException, ValueError), closing(made):
            made.request("POST", path, json.dumps(body))
            if (response := made.getresponse()).status == 200:
                return json.loads(response.read())
        return None


def main() -> None:
    """The arguments are the files of the authority and this host's key. It ends with its input."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_verify_locations(sys.argv[1])
    context.load_cert_chain(sys.argv[2])
    watchdog, rest, last = Watchdog(context), b"", time.monotonic()
    while True:
        if select.select([0], [], [], 1.5)[0]:
            if not (received := os.read(0, 1 << 20)):
                return
            *lines, rest = (rest + received).split(b"\n")
            for line in lines:
                watchdog.hear(json.loads(line))
        before, last = last, time.monotonic()
        if process_fields(os.getppid())[:1] not in (["T"], ["t"]):  # a debugger is no disk fault
            watchdog.tick(last - before)


if __name__ == "__main__":
    main()
