"""The steps of a start that need Django, which `prepare_store` takes for the runner."""

from __future__ import annotations

import logging
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from importlib import import_module

from django.contrib.auth.hashers import make_password
from django.core.management.base import CommandError

from objstore_core.base.config import Config
from objstore_core.base.errors import StoreError
from objstore_core.base.io import strict_paths
from objstore_site.embedded import postgres_failure
from objstore_site.home.directory import Home
from objstore_site.keys.export_format import DerivedKey
from objstore_site.preparation import database_checks, drive_records, host, minio_volume
from objstore_site.preparation.provisioning import Provisioning
from objstore_site.schema import migrating
from objstore_site.startup import channel, layouts, small_files
from objstore_site.startup.channel import Failure, Progress, Request
from objstore_site.startup.execution import carry_out
from objstore_site.startup.facts import Facts, Server
from objstore_site.startup.gathering import gather
from objstore_site.startup.planning import Step, decide
from objstore_site.system import ahead, exit_codes
from objstore_site.system.complaint import Complaint
from objstore_site.system.exit_codes import ExitCode
from storage_nodes.volumes import probe

log = logging.getLogger(__name__)


def serve(config: Config, end: socket.socket, write_log: Callable[[str], None]) -> None:
    """Answer the runner's requests until it closes its end."""
    runner = channel.connect(end)

    def say(line: str) -> None:
        runner.send(line)
        with suppress(OSError):  # the disk may be full
            write_log(line)

    actions = Actions(config, say, lambda text: runner.send(Progress(text)))
    with suppress(EOFError):
        while True:
            runner.send(actions.answer(runner.recv()))


class Actions:
    """`say` shows a line to the operator."""

    def __init__(
        self,
        config: Config,
        say: Callable[[str], None],
        progress: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._config, self._say, self._progress = config, say, progress
        self._provisioning = Provisioning(config, say)

    def answer(self, request: Request) -> Facts | Failure:
        """Do what was requested. Every error becomes a `Failure`."""
        try:
            if request.step is None:
                return self._refresh(request.facts)
            return self.take(request.step, request.facts)
        except Exception as error:
            log.exception("The preparation failed")
            is_embedded = request.facts.database.server is Server.EMBEDDED
            if is_embedded and (damage := postgres_failure.damage_in(error)):
                return Failure(ExitCode.DATABASE_DAMAGED, damage)
            is_clustered = request.facts.database.server is Server.CLUSTER
            if is_clustered and postgres_failure.may_be_damage(error):
                return Failure(ExitCode.DATABASE_DAMAGED, _message(error))
            return Failure(exit_codes.of(error), _message(error))

    def take(self, step: Step, facts: Facts) -> Facts:
        """Take one step, and return the facts as they are afterwards."""
        config, say = self._config, self._say
        match step:
            case Step.RECORD_LAYOUT:
                return layouts.record(facts)
            case Step.RENEW_FILES:
                return small_files.renew(facts, say)
            case Step.FETCH_KEYS:
                host.fetch_keys(config, facts.present, say)
            case Step.MIGRATE:
                self._hash_ahead(facts)
                migrating.migrate()
            case Step.CHECK_PAGES:
                return database_checks.check_pages(facts, say)
            case Step.CHECK_ROWS:
                database_checks.check_rows(facts, say)
            case Step.COMPARE:
                return facts.with_database(comparison=host.compare(config, facts.present))
            case Step.REBUILD | Step.REPLACE_DAMAGED | Step.REPLACE_LIVE_COPY | Step.MERGE:
                # By name: an ordinary start needs nothing of what it loads.
                recovery = import_module("objstore_site.preparation.recovery")
                facts = recovery.Recovery(config, facts, say, self._progress).take(step)
            case Step.REGISTER:
                drive_records.follow_new_home(config, facts)
                self._provisioning.register(facts.invocation.drives)
                if further := facts.invocation.further_drives:
                    drive_records.add_further(config, further, say)
                    self._provisioning.register(facts.invocation.drives)
            case Step.MATCH_DRIVES:
                facts = drive_records.match(config, facts)
                drive_records.report_missing(decide(facts).missing, say)
            case Step.TAKE_BACK_DRIVES:
                drive_records.take_back(decide(facts).taken_back, say)
                return self._after_change_of_drives(facts)
            case Step.REPLACE_DRIVES:
                drive_records.replace_lost(decide(facts).replaced, say)
                return self._after_change_of_drives(facts)
            case Step.PROVISION:
                self._provisioning.provision()
                host.release_jobs(config)
            case Step.SAVE:
                host.save(config, facts.invocation.certificates)
            case Step.FINISH_FOUNDING:
                self._provisioning.finish_founding()
            case Step.DECLARE:
                if minio_volume.attach(facts, say, self._progress):
                    self._provisioning.describe_durability()  # it may have chosen MinIO's code
                self._provisioning.declare()
            case _:
                raise ValueError(f"{step} is a step of the runner.")
        return facts

    def _refresh(self, at_start: Facts) -> Facts:
        probe.forget()
        facts = gather(self._config, replace(at_start.invocation, drives=()))
        return carry_out(replace(facts, home=replace(facts.home, is_running=True)), self.take)

    def _after_change_of_drives(self, facts: Facts) -> Facts:
        if not facts.home.is_running:
            self._provisioning.register(facts.invocation.drives)
        return drive_records.match(self._config, facts)

    def _hash_ahead(self, facts: Facts) -> None:
        if not (
            facts.home.is_cluster_member or strict_paths.exists(Home(facts.home.path).credentials)
        ):
            ahead.start(make_password, self._config.cluster.admin_password)
            if not facts.invocation.drives:  # the keys go onto drives in the home by default
                ahead.start(DerivedKey.of, self._config.cluster.secret_key)


def _message(error: Exception) -> str:
    if isinstance(error, StoreError):
        return error.message
    if isinstance(error, CommandError | Complaint):
        return str(error)
    return f"{type(error).__name__}: {' '.join(str(error).split())}"
