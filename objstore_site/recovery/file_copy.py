"""The holder's side of `objstore backup hold`: takes a hold, and keeps it while a program runs."""

from __future__ import annotations

import asyncio
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from uuid import UUID

from django.db import Error, connection

from objstore_core.base import clock
from objstore_core.base.config import config, inherited_environment
from objstore_core.base.errors import OperationAborted
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_core.base.version import COPY_HOLDS
from objstore_core.django_helpers import statements
from objstore_core.django_helpers.commands import ACTOR
from objstore_site.home.directory import Home
from objstore_site.startup.database_files import HELD_FILE
from storage_nodes.cluster import copy_holds, marking, upgrades
from storage_nodes.models import Drive, Node
from storage_nodes.node.history_mark import PERMISSION_S
from storage_nodes.node.keyfile import load

LEASE_S = 120.0
_RENEW_EVERY_S = 5.0
_POLL_S = 1.0
_NEWEST_CHANGE = "SELECT c.xid::text, c.id FROM change c ORDER BY c.xid DESC, c.id DESC LIMIT 1"
_IS_JOURNALED = """
SELECT true FROM journal_state
 WHERE snapshot IS NOT NULL AND origin = journal_origin() AND (xid, id) >= (%s::xid8, %s)
"""
_LOW_SPACE = (
    "A drive has less than a tenth free, and nothing is freed during the hold. If a write finds no"
    " room, the store ends the hold."
)


class Holder:
    """Methods raise `OperationAborted` if the hold has ended, or `wait_s` was not enough."""

    def __init__(self, wait_s: float, say: Callable[[str], None]) -> None:
        upgrades.require_on_all_hosts(COPY_HOLDS, "would move files during the copy")
        self._wait_s, self._say = wait_s, say
        self._said: set[str] = set()
        self.id = copy_holds.begin(LEASE_S, ACTOR)

    def hold_for(self, duration_s: float) -> None:
        """Returns once the copy may begin. The duration counts from then."""
        with self._releasing_on_error():
            self._take_effect()
            copy_holds.renew(self.id, duration_s)

    def run(self, program: Sequence[str]) -> int:
        """Run the program under the hold. Returns its exit status, as a shell would."""
        with self._releasing_on_error():
            self._take_effect()
            # It needs the caller's descriptors for arguments like `--password-file <(...)`.
            child = subprocess.Popen(program, env=inherited_environment(), close_fds=False)
            with child, _stopping_through(child):
                self._renew_during(child)
            self._wait(lambda: "")
        release(self.id)
        return child.returncode if child.returncode >= 0 else 128 - child.returncode

    def _take_effect(self) -> None:
        if strict_paths.exists(Home(config().home).database):
            replace_durably(_held_file(), f"{int(clock.timestamp())}\n")
        began = clock.monotonic()
        # Twice, since a claim or a permission from just before the hold may be on its way.
        for _ in range(2):
            time.sleep(_POLL_S)
            self._wait(lambda: _still_moving(clock.monotonic() - began))
        newest = statements.rows(_NEWEST_CHANGE)[0]  # at least the audit entry of this hold
        self._wait(lambda: "" if _is_journaled(newest) else "the journal")

    def _wait(self, obstacle: Callable[[], str]) -> None:
        deadline = clock.monotonic() + self._wait_s
        while awaited := self._renew(obstacle):
            if clock.monotonic() >= deadline:
                raise OperationAborted(
                    f"The hold could not be confirmed after waiting {self._wait_s:g} s for"
                    f" {awaited}. See `objstore status`, and copy again."
                )
            self._say_once(f"Waiting for {awaited}.")
            time.sleep(_POLL_S)

    def _renew(self, obstacle: Callable[[], str] = str) -> str:
        """Returns what to wait for, if anything."""
        try:
            copy_holds.renew(self.id, LEASE_S)
            if copy_holds.is_space_low():
                self._say_once(_LOW_SPACE)
            return obstacle()
        except Error:
            return "the database"
        finally:
            connection.close()  # a session must not hold up a restart or a recovery

    def _renew_during(self, child: subprocess.Popen[bytes]) -> None:
        """Without the hold the program goes on, since half of a mirror is worse than a late one."""
        while child.returncode is None:
            try:
                self._renew()
            except OperationAborted as error:
                self._say_once(error.message)
            with suppress(subprocess.TimeoutExpired):
                child.wait(_RENEW_EVERY_S)

    def _say_once(self, line: str) -> None:
        if line not in self._said:
            self._said.add(line)
            self._say(line)

    @contextmanager
    def _releasing_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            with suppress(OperationAborted, Error, OSError):  # it has ended, or will run out
                release(self.id)
            raise


def release(hold_id: UUID) -> None:
    """Raises `OperationAborted` unless the hold has lasted until now."""
    try:
        copy_holds.release(hold_id, ACTOR)
    finally:
        if not copy_holds.current():
            _held_file().unlink(missing_ok=True)


def _is_journaled(change: Sequence[object]) -> bool:
    return bool(statements.one(_IS_JOURNALED, *change))


def _held_file() -> Path:
    return config().home / HELD_FILE


def _still_moving(held_s: float) -> str:
    """What may yet move a file. The permission of a silent node runs out by itself."""
    if running := copy_holds.running_job_types():
        return f"running jobs ({', '.join(running)})"
    if copy_holds.is_key_rotating():
        return "a key rotation"
    in_use = Drive.objects.exclude(state=Drive.State.REMOVED).values("node_id")
    for node in Node.objects.filter(pk__in=in_use):
        secret = load(config().nodes.key_file).secret
        may_remove = asyncio.run(marking.may_remove(node.name, node.address, secret))
        if may_remove or (may_remove is None and held_s <= PERMISSION_S):
            return f"the drives of {node.name}"
    return ""


@contextmanager
def _stopping_through(child: subprocess.Popen[bytes]) -> Iterator[None]:
    """Pass requests to stop on to the program, so that the hold outlasts it."""
    stops = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    former = {
        one: signal.signal(one, lambda number, _: child.send_signal(number))
        for one in stops
        if signal.getsignal(one) is not signal.SIG_IGN
    }
    try:
        yield
    finally:
        for one, handler in former.items():
            signal.signal(one, handler)
