"""`keys rotate`: moves every host to a new master key or node key while the store runs.

A key is staged, activated and finished, and each phase reaches all nodes before the next begins.
Hosts are thus at most one phase apart, and such hosts understand each other. The key files are the
only record of progress, so the command resumes after a kill, on any host.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from django.db import DatabaseError, connection

from objstore_core.base import clock, failpoints, key_files
from objstore_core.base.config import config
from objstore_core.base.errors import (
    ConfigurationError,
    InvalidArgument,
    OperationAborted,
    StoreError,
)
from objstore_core.base.io.files import replace_durably
from objstore_core.base.key_files import KeyFile, Kind, Phase
from objstore_core.django_helpers import statements
from objstore_core.django_helpers.commands import ACTOR
from objstore_core.tenants import audit
from objstore_core.tenants.keyring import keyring
from objstore_site.home.drives import present_drives
from objstore_site.keys import evidence, nodes, on_drives, resealing
from objstore_site.keys.nodes import NodeState
from storage_nodes.cluster import copy_holds
from storage_nodes.cluster.registration import cluster_key
from storage_nodes.models import Node
from storage_nodes.node import capability

# What the old node key has signed stays valid this long.
GRACE_S = capability.LIFETIME_S + capability.SKEW_S
# Every process has read its file by then, and every node has renewed its certificate.
_SETTLE_S = 3 * key_files.RELOAD_S
_RETRY_S = 1.0
_LOCK = copy_holds.KEY_ROTATION_LOCK

WROTE_OWN = failpoints.declare(
    "keys.wrote_own", point="keys", doc="This host's key file is a phase ahead of the others."
)
SENT_ONE = failpoints.declare("keys.sent_one", point="keys", doc="One more node has the phase.")
PHASE_REACHED = failpoints.declare(
    "keys.phase_reached", point="keys", doc="Every node has the phase."
)


@dataclass(frozen=True)
class Result:
    """The phase that every node has or, unless `is_installed`, that was written to the output."""

    phase: Phase
    is_installed: bool


@dataclass(frozen=True, kw_only=True)
class Rotation:
    """One run of the command. With `output`, the operator installs each phase's file."""

    kind: Kind
    say: Callable[[str], None]
    wait_s: float
    grace_s: float = GRACE_S
    output: Path | None = None
    shared_files: bool = False

    def run(self) -> Result:
        """Start a rotation, or resume an unfinished one."""
        with _exclusively():
            if held := copy_holds.current():
                raise OperationAborted(
                    f"A copy in progress could miss the new key. {copy_holds.describe(held[0])}"
                )
            keyring().verify()
            cluster_key()
            keys = nodes.own_file(self.kind)
            states = self._wait_for_nodes(keys)
            self._check_hosts(states)
            if keys.phase is not Phase.FINISHED or self._behind(states, keys):
                self.say("Resuming the unfinished rotation.")
                self._spread(keys)
                if keys.phase is Phase.FINISHED:
                    return Result(keys.phase, is_installed=True)
            while True:
                keys = self._next(keys)
                if self.output is not None:
                    self._write_output(self.output, keys)
                    return Result(keys.phase, is_installed=False)
                key_files.install(self.kind, nodes.own_path(self.kind), keys)
                WROTE_OWN.hit()
                self._spread(keys)
                if keys.phase is Phase.FINISHED:
                    return Result(keys.phase, is_installed=True)

    def _next(self, keys: KeyFile) -> KeyFile:
        """Do what must come before the next phase, and return that phase's file."""
        if keys.phase is Phase.FINISHED:
            new = keys.staged()
        elif keys.phase is Phase.STAGED:
            new = keys.activated()
        else:
            if self.kind is Kind.MASTER:
                self.say("Encrypting the stored secrets with the new key.")
                resealing.reseal()
            else:
                self.say(f"Waiting {self.grace_s:g} s for requests signed with the old key.")
                time.sleep(self.grace_s)
            # A host may have joined meanwhile.
            self._spread(keys, settle=False)
            new = keys.finished(clock.timestamp())
        # This also fails if the connection, and with it the lock, was lost.
        audit.record(
            ACTOR, "keys.rotate", self.kind, phase=new.phase, fingerprint=new.fingerprints[-1]
        )
        return new

    def _spread(self, keys: KeyFile, *, settle: bool = True) -> None:
        """Return when every node has `keys`."""
        self._wait(lambda: self._send_to_all(keys) + _copy_to_drives())
        if self.kind is Kind.NODE:
            # From now on, a host that has only the old key cannot register.
            Node.objects.update(key_fingerprint=keys.fingerprints[-1])
        if settle:
            PHASE_REACHED.hit()
            time.sleep(_SETTLE_S)
            self.say(f"The new {self.kind} key is {keys.phase} on every node.")

    def _send_to_all(self, keys: KeyFile) -> list[str]:
        states = self._survey(keys)
        problems = [f"{node}: {node.problem}" for node in states if node.problem]
        for node in self._behind(states, keys):
            if self.output is not None:
                problems.append(f"{node}: It does not have this host's {self.kind} key file yet.")
                continue
            try:
                nodes.send(node, self.kind, keys)
            except StoreError as error:
                problems.append(f"{node}: {error.message}")
            else:
                SENT_ONE.hit()
        return problems

    def _wait_for_nodes(self, keys: KeyFile) -> list[NodeState]:
        states: list[NodeState] = []

        def ask() -> list[str]:
            states[:] = self._survey(keys)
            return [f"{node}: {node.problem}" for node in states if node.problem]

        self._wait(ask)
        return states

    def _wait(self, attempt: Callable[[], list[str]]) -> None:
        """Repeat `attempt` until it returns no problem."""
        deadline = clock.monotonic() + self.wait_s
        reported: set[str] = set()
        while problems := attempt():
            if clock.monotonic() >= deadline:
                raise OperationAborted(
                    f"The rotation cannot go on without {' '.join(problems)} Start each such host"
                    " or remove its drives, then run the command again."
                )
            for problem in sorted(set(problems) - reported):
                self.say(f"Waiting for {problem}")
            reported.update(problems)
            time.sleep(_RETRY_S)

    def _survey(self, keys: KeyFile) -> list[NodeState]:
        """Refuse what waiting cannot cure."""
        states = nodes.survey()
        if old := [str(node) for node in states if node.needs_upgrade]:
            raise ConfigurationError(
                f"Upgrade {', '.join(old)} first: an earlier release cannot read a rotated key."
            )
        for node in states:
            file = node.files.get(self.kind)
            if file is not None and keys.fingerprints[: len(file.used)] != file.used:
                raise ConfigurationError(
                    f"{node} uses a {self.kind} key that this host does not have. Compare the"
                    " hosts with `objstore keys status`, and copy the right file to the other one."
                )
        return states

    def _behind(self, states: list[NodeState], keys: KeyFile) -> list[NodeState]:
        behind = []
        for node in states:
            file = node.files.get(self.kind)
            if file is None or file.has(keys):
                continue
            # A key that another host staged and never spread is replaced by the next one.
            is_abandoned = file.phase is Phase.STAGED and file.used == keys.fingerprints
            if not is_abandoned:
                behind.append(node)
        return behind

    def _check_hosts(self, states: list[NodeState]) -> None:
        if self.output is not None:
            return
        read_only = [
            str(node)
            for node in states
            if self.kind in node.files and not node.files[self.kind].writable
        ]
        if not key_files.is_writable(nodes.own_path(self.kind)):
            read_only.insert(0, "this host")
        if read_only:
            raise ConfigurationError(
                f"The {self.kind} key file is read-only on {', '.join(read_only)}. Use --output"
                " FILE, and install that file on every host yourself."
            )
        if not self.shared_files and (others := nodes.other_database_clients(states)):
            raise ConfigurationError(
                f"objstore also runs at {', '.join(others)}, where no node can receive the new"
                " key. If those processes read the same key files as a node, as under Docker"
                " Compose, use --shared-files. Otherwise use --output FILE."
            )

    def _write_output(self, output: Path, keys: KeyFile) -> None:
        if output.resolve() in {nodes.own_path(kind).resolve() for kind in Kind}:
            raise InvalidArgument("--output must not be a key file that is in use.")
        try:
            replace_durably(output, keys.to_text())
        except OSError as error:
            raise ConfigurationError(f"{output} cannot be written: {error.strerror}.") from None


@contextmanager
def _exclusively() -> Iterator[None]:
    if not statements.one(f"SELECT pg_try_advisory_lock({_LOCK})"):
        raise OperationAborted("Another key rotation is running.")
    try:
        # The connection is idle during the grace period.
        statements.one("SELECT set_config('idle_session_timeout', '0', false)")
        yield
    finally:
        with suppress(DatabaseError), connection.cursor() as cursor:
            cursor.execute(f"SELECT pg_advisory_unlock({_LOCK})")


def _copy_to_drives() -> list[str]:
    """A new key must be on the drives before it is used, or the loss of the home would lose it."""
    if not on_drives.is_enabled(config()):
        return []
    drives = present_drives(config())
    is_safe = on_drives.update(config(), drives, evidence.from_database) >= (2 if drives[1:] else 1)
    return [] if is_safe else ["Too few of this host's drives took a copy of the keys."]
