"""Waits for a starting gateway, and acts on the code with which it says that it is not ready."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from time import monotonic

from objstore_core.base.config import Config
from objstore_core.base.readiness_codes import NotReady, ReadinessCode
from objstore_site.processes.readiness import check_gateway
from objstore_site.supervision.child import Child
from objstore_site.supervision.supervisor import Supervisor
from objstore_site.system.complaint import Complaint
from objstore_site.system.exit_codes import ExitCode

READY_WITHIN_S = 180.0
# A single store that still cannot write by then runs without writes.
DEGRADED_AFTER_S = 10.0
# A process that dies this often before the store is ready will not get better by itself.
DEATHS_BEFORE_READY = 3
NO_WRITES = (ReadinessCode.TOO_FEW_DRIVES, ReadinessCode.WRITE_TEST_FAILED)
_REPORT_EVERY_S = 5.0
# These may last long, and alerts need the background processes meanwhile.
_NOT_WAITED_FOR = {
    ReadinessCode.DATABASE_OUTDATED: "refuses requests",
    ReadinessCode.ISOLATED: "refuses requests until it reaches the directory",
}


def wait(
    config: Config,
    supervisor: Supervisor,
    meanwhile: Callable[[float], None],
    *,
    is_in_cluster: bool,
) -> NotReady | None:
    """Returns None once it is ready, or why waiting is of no use. A cluster's host has no limit.

    `meanwhile` is called with the seconds that have passed.
    """
    terminal, began, report_at_s = supervisor.terminal, monotonic(), _REPORT_EVERY_S
    while reason := check_gateway(config, timeout_s=6 if is_in_cluster else 10):
        if reason.code in _NOT_WAITED_FOR:
            terminal.step("gateway", _NOT_WAITED_FOR[reason.code])
            return reason
        waited_s = monotonic() - began
        meanwhile(waited_s)
        supervisor.restart_dead()
        refuse_crash_loops(supervisor.children, is_in_cluster=is_in_cluster)
        if not is_in_cluster and reason.code in NO_WRITES and waited_s > DEGRADED_AFTER_S:
            terminal.step("gateway", "serves what it can read")
            return reason
        if not is_in_cluster and waited_s > READY_WITHIN_S:
            raise Complaint(f"The gateway did not become ready: {reason.text}.")
        if waited_s >= report_at_s:
            report_at_s = waited_s + _REPORT_EVERY_S
            terminal.step("gateway", f"not ready yet: {reason.text}")
        supervisor.sleep(0.1)
    terminal.note("gateway", "ready")
    return None


def refuse_crash_loops(children: Iterable[Child], *, is_in_cluster: bool) -> None:
    """Raises `Complaint` for a child that keeps exiting, unless a failover explains that."""
    for child in children:
        if child.deaths and is_in_cluster and child.exit_code == ExitCode.SERVER_UNAVAILABLE:
            child.deaths = 1
        # Without its cell port, a store serves like a cell that is cut off.
        if child.deaths >= DEATHS_BEFORE_READY and child.name != "cell":
            raise Complaint(f"{child.name} keeps exiting. Last output: {child.last_words()}")
