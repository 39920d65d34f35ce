"""Import paths and names of earlier releases, as aliases of today's.

An old path gives the same module object as the new one, and `python -m` runs it. A user's own
package or module of the same name always wins.

`objstore_aliases.pth` installs the finder when Python starts, and importing any package does so
where that file is not read. Every interpreter of the environment therefore loads this module, which
is why it stands outside the packages and imports only what Python has loaded by then.
"""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from importlib.machinery import ModuleSpec
    from types import CodeType, ModuleType
    from typing import Any

# `OLD -> NEW` renames a module, or a package with all that is in it. `OLD -> NEW: a b` moves the
# modules a and b from one package to another. Within OLD, a renamed package has its new name.
_TABLE = """
# Paths of 0.5.0
objstore_core.base.compat -> objstore_compat.forwarding
objstore_site.console -> objstore_site.processes: admin_app
objstore_site.hosts -> objstore_site.home: membership remembered
objstore_site.hosts -> objstore_site.system: findings network
objstore_site.local -> objstore_site.embedded: passwd_entry postgres postgres_failure postgres_lock postgres_upgrade
objstore_site.local -> objstore_site.embedded: programs redis servers startup_progress wal
objstore_site.local -> objstore_site.home: ballast credentials database_path drives ownership
objstore_site.local -> objstore_site.hosts: durability
objstore_site.local -> objstore_site.preparation: nodes
objstore_site.local -> objstore_site.processes: ports
objstore_site.local -> objstore_site.supervision: adoption child fork_server interpreter on_demand terminal
objstore_site.local -> objstore_site.system: complaint marks pid_files privileges temporary waiting
objstore_site.local.disks -> objstore_compat.start
objstore_site.local.stages -> objstore_compat.start
objstore_site.preparation -> objstore_site.hosts: first_credentials
objstore_site.local.home -> objstore_site.home.directory
objstore_site.preparation -> objstore_site.schema: foreign_tables functions recorded_sql recording
objstore_site.preparation -> objstore_site.system: ahead
objstore_site.preparation.schema -> objstore_site.schema.migrating
objstore_site.recovery -> objstore_site.home: last_run
objstore_site.recovery.automatic -> objstore_site.preparation.recovery
objstore_site.server -> objstore_features.minio_config: variables
objstore_site.server -> objstore_site.command_line: database_probe shared_environment
objstore_site.server -> objstore_site.home: contents record
objstore_site.startup -> objstore_site.home: location
objstore_site.startup.missing_home -> objstore_compat.start
storage_nodes.node -> storage_nodes.volumes: mounts probe system_disk
# Paths of 0.4.0
objstore_site.server -> objstore_features.minio_config: brokers identity webhooks
# Paths of 0.3.0
activity -> objstore_features.activity
core -> objstore_core.base
dashboard -> objstore_api.dashboard
jobs -> objstore_core.jobs
journal -> storage_nodes.journal
kms -> objstore_core.kms
objstore_backup -> objstore_features.backup
objstore_cdn -> objstore_features.cdn
objstore_django -> objstore_core.django_helpers
objstore_events -> objstore_features.events
objstore_graphql -> objstore_api.graphql
objstore_imports -> objstore_core.base
objstore_inventory -> objstore_features.inventory
objstore_namespace -> objstore_features.namespace
objstore_select -> objects.select
objstore_swift -> objstore_api.swift
replication -> objstore_features.replication
rest -> objstore_api.rest
s3 -> objstore_api.s3
tenants -> objstore_core.tenants
buckets.management.commands -> objstore_site.management.commands: bucket
objstore_core.tenants.management.commands -> objstore_site.management.commands: key
objstore_features.namespace.management.commands -> objstore_site.management.commands: bucket
objstore_features.replication -> objstore_features.replication.access: destination_access permissions principal
objstore_features.replication -> objstore_features.replication.access: source_access
objstore_features.replication -> objstore_features.replication.configuration: bucket_links rules
objstore_features.replication -> objstore_features.replication.formats: batch_format framing inventory manifest
objstore_features.replication -> objstore_features.replication.formats: protection
objstore_features.replication -> objstore_features.replication.peers: claims remote_client remotes unknown_elements
objstore_features.replication -> objstore_features.replication.receiving: protocol receive staging
objstore_features.replication -> objstore_features.replication.sending: admission compare large_objects ordering
objstore_features.replication -> objstore_features.replication.sending: report_text sender
objstore_features.replication -> objstore_features.replication.transfers: backlog changes links pump resync
objstore_features.replication -> objstore_features: importing
objstore_site -> objstore_site.schema: functions
objstore_site.backups -> objstore_site.recovery
objstore_site.failover.recovery -> objstore_site.recovery.lost_database
objstore_site.ha -> objstore_site.failover
storage_nodes.management.commands -> objstore_site.management.commands: cluster
storage_nodes.stores.memory -> objstore_compat.memory_store

# Paths of 0.1.0 and 0.2.0
django_common -> objstore_core.django_helpers
events -> objstore_features.events
buckets.views -> buckets.values
objects -> objects.access: authorization
objects -> objects.ingest: digests hashed_together intake
objects -> objects.maintenance: rewrite stale_uploads
objects -> objects.metadata: commits extents found identities long_lists lookup outcomes queries
objects -> objects.services.listings: listing
objects -> objects.services.multipart_uploads: assembly multipart uploads
objects -> objects.services.versions: delete durability read tagging write
objects -> objects.services: copy lifecycle
objects -> objects.values: conditions draft validation wire
objects.access_logs -> objects.services.access_logs: delivery targets
objects.access_logs.batches -> objects.services.batches.batch_log
objects.encryption -> objects.values: chunks envelope
objects.encryption.headers -> objects.values.encryption_headers
objects.ingest -> objects.values: draft
objects.locking -> objects.services.versions
objects.metadata -> objects.values: wire
objects.services -> objects.access: requester
objects.services -> objects.engine: owners quotas version_bodies
objects.services -> objects.services.batches: batch batch_jobs batch_plan batch_prefix
objects.services -> objects.services.listings: history listing search search_query
objects.services -> objects.services.multipart_uploads: assembly concurrent_upload multipart uploads
objects.services -> objects.services.reports: durability_report simulation usage
objects.services -> objects.services.versions: delete durability read tagging write
objects.services.versions.service -> objects.services.versions.locking
objects.services.versions.state -> objects.values.lock_state
objects.tiers -> objects.services.tiers: control moves restore
objects.tiers.state -> objects.values.tier_state
objstore_api.dashboard.api -> objstore_api.rest.in_process
objstore_api.s3 -> objects.values: conditions
objstore_api.s3 -> objstore_api.s3.auth: gate judgement
objstore_api.s3 -> objstore_api.s3.handlers: described drafts
objstore_api.s3 -> objstore_api.s3.http: behind_head connection connections exchange raw_target unsent
objstore_api.s3 -> objstore_api.s3.request: bodies body chunked framing hoisted paging subject target
objstore_api.s3 -> objstore_api.s3.shapes: xml
objstore_api.s3 -> objstore_core.base.io: unannounced
objstore_api.s3.access_log -> objstore_core.base.observability.request_log
objstore_api.s3.health -> objects.services.reports.readiness
objstore_api.s3.request_headers -> objstore_api.s3.request.headers
objstore_api.s3.worker.access_log -> objstore_core.base.observability.request_log
objstore_api.s3.worker.health -> objects.services.reports.readiness
objstore_core.base -> objstore_core.base.db: coalesce conninfo prepared
objstore_core.base -> objstore_core.base.hashing: checksums md5 md5_kernel
objstore_core.base -> objstore_core.base.io: bridge descriptors files linux malloc streams
objstore_core.base -> objstore_core.base.observability: logs metrics
objstore_core.base -> objstore_core.base.signing: sigv4 sigv4_claim sigv4_client
objstore_core.base.database -> objstore_core.base.db.pools
objstore_core.base.hands -> objstore_core.base.io.threads
objstore_core.base.settings_text -> objstore_core.base.settings.values
objstore_core.jobs -> objstore_core.django_helpers: admin_base admin_lists statements trail
objstore_core.jobs.command_output -> objstore_core.django_helpers.commands
objstore_core.tenants.views -> objstore_core.tenants.values
objstore_features.replication.management.commands -> objstore_features.namespace.management.commands: import
objstore_site -> objstore_site.console: peers questions web
objstore_site -> objstore_site.processes: gateway metrics_port safety usable
objstore_site -> storage_nodes.journal: rebuild
storage_nodes -> storage_nodes.cluster: fleet health inventory placement redundancy registration tolerance
storage_nodes -> storage_nodes.erasure: _isal coded_layout coding striping
storage_nodes -> storage_nodes.formats: pack_format shard_file shard_name
storage_nodes -> storage_nodes.maintenance: coded_space copies encoder garbage gather layouts orphans rebuild retired
storage_nodes -> storage_nodes.maintenance: returning verify
storage_nodes -> storage_nodes.read: damage race reader shard_reads stream window
storage_nodes -> storage_nodes.write: batches coded_sink fanout own_segments pack pack_copies packs segment_writer
storage_nodes -> storage_nodes.write: staged_sink
storage_nodes.cluster_text -> storage_nodes.cluster.status_text
storage_nodes.journal_files -> storage_nodes.journal.files
storage_nodes.journal_format -> storage_nodes.journal.format
workers -> workers.handlers.housekeeping: indexes partitions survey sweep_sessions
workers -> workers.handlers.integrity: anti_entropy repair scrub
workers -> workers.handlers.journaling: journal
workers -> workers.handlers.notifications: deliver events
workers -> workers.handlers.placement: drain moves rebalance
workers -> workers.handlers.replicas: imports replicate replication replication_resync replication_verify
workers -> workers.handlers.segments: collect compact encode reclaim seal
workers -> workers.handlers.tiers: collect_remote reencode restore transition
workers -> workers.handlers.versions: batch lifecycle rewrap sweep_uploads usage
workers -> workers.helpers: adoption moving named storage targets
workers -> workers.runtime: beat context dispatcher gauges pacing registry renewal runner stopping tasks watchdog
workers.journal_rows -> storage_nodes.journal.queries
"""  # noqa: E501

# `MODULE -> TARGET: a B.c` forwards the name a to TARGET, and gives the class B a method c that
# calls TARGET's function c. Both paths are today's. TARGET is imported at the first use.
_NAMES_TABLE = """
buckets.admin -> objstore_api.dashboard.admin_site.tiers: StorageClassAdmin
objects.access.request -> objects.values.client: ClientInfo
objects.ingest.intake -> objstore_compat.intake: Budget
objects.ingest.intake -> objstore_compat.intake: Intake.give_back
objects.recent -> objstore_compat.constants: TURN_S
objects.services.buckets -> objects.engine.bucket_changes: changing
objects.services.copy -> objects.engine.copying: MAX_COPY_BYTES PlannedCopy
objects.services.listings.listing -> objects.engine.paging: Bounds ObjectRow VersionRow after_prefix bounds holdable
objects.services.listings.listing -> objects.engine.paging: within_key
objects.services.multipart_uploads.multipart -> objects.engine.parts: ABORTING
objects.services.versions.read -> objects.engine.reading: WHOLE open_stored open_version read_located read_whole
objects.services.versions.read -> objects.engine.reading: require_readable
objects.services.versions.write -> objects.engine.writing: COMMITTED commit_taken described lock_of_new policy_of_new
objects.services.versions.write -> objects.engine.writing: take_stream take_version tiering_of_new
objects.tiers.remote -> objects.tiers.backends.opening: BACKENDS
objstore_api.dashboard.pages.buckets.policy -> objstore_api.dashboard.pages.policy_tools: ExplainForm
objstore_api.dashboard.pages.buckets.policy -> objstore_api.dashboard.policy_builder: examples
objstore_api.dashboard.pages.buckets.protection -> objstore_api.dashboard.pages.buckets.object_lock: LockObjectView
objstore_api.dashboard.pages.buckets.selection -> objstore_api.dashboard.pages.buckets.copying: CopyView DestinationForm
objstore_api.dashboard.pages.buckets.selection -> objstore_api.dashboard.pages.buckets.deleting: DeleteView
objstore_api.dashboard.pages.buckets.selection -> objstore_api.dashboard.pages.buckets.deleting: DeleteVersionsView
objstore_api.s3.auth.gate -> objstore_api.s3.auth.judgement: Looks
objstore_api.s3.auth.judgement -> objects.access.authorization: check_standing
objstore_api.s3.handlers.drafts -> objects.values.validation: MAX_METADATA_BYTES
objstore_api.s3.operations -> objstore_compat.constants: Body
objstore_api.s3.query.iam -> objstore_api.s3.query.iam_absent: list_instance_profiles_for_role
objstore_api.s3.request.body -> objstore_core.base.io.incoming: Receive Watch drain gathered
objstore_api.s3.shapes.acl -> buckets.configuration.acl: ALL_USERS AUTHENTICATED_USERS LOG_DELIVERY MAX_GRANTS
objstore_api.s3.shapes.buckets -> buckets.configuration.access: ENFORCED
objstore_api.s3.shapes.tagging -> objstore_compat.constants: BUCKET_TAGS KEY_LENGTH OBJECT_TAGS VALUE_LENGTH
objstore_api.s3.shapes.tagging -> objects.values.validation: parse_tagging_header
objstore_api.s3.website.compression -> objects.values.content_coding: MIN_BYTES
objstore_core.base.config -> objstore_core.base.settings.sources: Setting
objstore_core.base.errors -> objstore_compat.errors: AllAccessDisabled IllegalLocationConstraintException
objstore_core.base.errors -> objstore_compat.errors: InvalidSecurity MaxMessageLengthExceeded MissingRequestBodyError
objstore_core.base.errors -> objstore_compat.errors: PermanentRedirect
objstore_core.base.hashing.md5 -> objstore_compat.md5: Md5.blocks
objstore_core.base.hashing.md5_kernel -> objstore_compat.md5_kernel: BYTE
objstore_core.jobs.admin -> storage_nodes.journal.admin: ChangeAdmin KindFilter
objstore_core.tenants.access -> objects.access.evaluator: ROOT SUSPENDED
objstore_core.tenants.access -> objstore_core.tenants.policy.statements: Decision NOT_ALLOWED
objstore_features.backup.schedule -> objstore_compat.constants: RETRY_S MAX_RETRY_S
objstore_features.events.delivery -> objstore_features.events.dispatch: BATCH
objstore_features.namespace.mirror.sender -> objstore_features.namespace.mirror.comparison: SCAN_PAGE
objstore_features.namespace.mirror.sender -> objstore_features.namespace.mirror.comparison: Sender.steps
objstore_features.namespace.transport.connection -> objstore_compat.connection: Connection.data_received
objstore_features.replication.peers.remotes -> objstore_compat.constants: IDLE_S
objstore_features.replication.targets.base -> objstore_features.replication.errors: Unavailable
objstore_site.console.web -> objstore_site.console.application: BODY_BYTES
objstore_site.failover.guards -> objstore_site.failover.released_guards: Fence Recloner
objstore_site.embedded.postgres -> objstore_compat.constants: PREDECESSOR
objstore_site.embedded.postgres_failure -> objstore_compat.postgres_failure: is_temporary
objstore_site.home.drives -> objstore_compat.start: prefers_threads
objstore_site.local.runner -> objstore_site.local.gateway_wait: DEATHS_BEFORE_READY DEGRADED_AFTER_S READY_WITHIN_S
objstore_site.local.runner -> objstore_site.local.start: PREPARATIONS_IN_A_CLUSTER REPORT_EVERY_S
objstore_site.local.runner -> objstore_site.supervision.supervisor: IDLE_LOOK_EVERY_S LOOK_EVERY_S STOP_WITHIN_S
objstore_site.processes.safety -> objstore_site.processes.connections: JOURNAL_WORKERS ORM_CONNECTIONS OTHER_CONNECTIONS
objstore_site.processes.safety -> objstore_site.processes.connections: WORKER_CONNECTIONS
objstore_site.startup.database_files -> objstore_compat.start: note_if_copied shows_damage
storage_nodes.cluster -> objstore_compat.renamed: drive_by
storage_nodes.cluster -> storage_nodes.cluster.status: drive_line
storage_nodes.cluster.status -> objstore_compat.renamed: drive_by
storage_nodes.journal.queries -> objstore_compat.renamed: lag_s
storage_nodes.journal.rebuild.tables -> objstore_compat.constants: OF_KEYS OF_ROWS
workers.handlers.integrity.anti_entropy -> objstore_compat.constants: PAGE
workers.handlers.notifications.deliver -> objstore_features.events.dispatch: OUTAGE_WAIT_S
workers.runtime.beat -> objstore_compat.constants: QUEUE
"""  # noqa: E501


def _rows(table: str) -> Iterator[tuple[str, str, list[str]]]:
    for line in table.splitlines():
        if line and not line.startswith("#"):
            old, _, new, *members = line.replace(":", "").split()
            yield old, new, members


def _read_moved() -> dict[str, str]:
    moved: dict[str, str] = {}
    for old, new, modules in _rows(_TABLE):
        moved |= {f"{old}.{one}": f"{new}.{one}" for one in modules} or {old: new}
    return moved


def _read_forwarded() -> dict[str, dict[str, str]]:
    forwarded: dict[str, dict[str, str]] = {}
    for module, target, names in _rows(_NAMES_TABLE):
        forwarded.setdefault(module, {}).update(dict.fromkeys(names, target))
    return forwarded


MOVED = _read_moved()
FORWARDED = _read_forwarded()
_MOVED_TO = tuple(f"{name}." for name in set(MOVED.values()))


class _AliasFinder:
    """Comes before Python's own finders, which would load a second copy under the old name."""

    @classmethod
    def find_spec(
        cls, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        package, _, child = name.rpartition(".")
        actual = getattr(sys.modules.get(package), "__name__", package)
        if actual != package and f"{actual}.".startswith(_MOVED_TO):
            new_name = f"{actual}.{child}"
            return _alias_spec(name, MOVED.get(new_name, new_name))
        if name in MOVED and not cls._is_taken(name, path):
            return _alias_spec(name, MOVED[name])
        return _forwarding_spec(name, path) if name in FORWARDED else None

    @classmethod
    def _is_taken(cls, name: str, path: Sequence[str] | None) -> bool:
        """Whether other code has this name.

        A folder without source does not count: it holds data, or the `__pycache__` that `git pull`
        leaves of a package that has moved.
        """
        for finder in sys.meta_path:
            if finder is cls or not hasattr(finder, "find_spec"):
                continue
            if (spec := finder.find_spec(name, path)) is not None:
                folders = spec.submodule_search_locations or ()
                return spec.loader is not None or any(map(_holds_source, folders))
        return False


class _AliasLoader:
    def __init__(self, new: ModuleSpec) -> None:
        self._new = new

    def create_module(self, spec: ModuleSpec) -> None:
        # Before the placeholder is in sys.modules, where another thread could pick it up.
        __import__(self._new.name)

    def exec_module(self, module: ModuleType) -> None:
        # An import returns what it finds in sys.modules afterwards.
        sys.modules[module.__name__] = sys.modules[self._new.name]

    def get_code(self, name: str) -> CodeType:
        """For `python -m`."""
        code: CodeType = self._new.loader.get_code(self._new.name)  # type: ignore[union-attr]
        return code


def _alias_spec(name: str, new_name: str) -> ModuleSpec | None:
    from importlib import import_module, machinery, util  # noqa: PLC0415

    if util.find_spec("objstore_core") is None:
        return None
    if not new_name.startswith("objstore_"):
        import_module("objstore_core.base.isolation").pin_packages()
    if (new := util.find_spec(new_name)) is None:
        return None
    spec = machinery.ModuleSpec(name, _AliasLoader(new), origin=new.origin)  # type: ignore[arg-type]
    spec.submodule_search_locations = new.submodule_search_locations
    return spec


def _forwarding_spec(name: str, path: Sequence[str] | None) -> ModuleSpec | None:
    """Return the module's ordinary spec, with a loader that also adds the forwarded names.

    Return None for a module of a user's package, or of a release that forwards its names itself.
    """
    root = getattr(sys.modules.get("objstore_core"), "FORWARDING_ROOT", None)
    if root is None or not path:
        return None
    from importlib.machinery import PathFinder  # noqa: PLC0415

    folder = os.path.join(root, *name.split(".")[:-1])
    if folder not in path and os.path.realpath(folder) not in map(os.path.realpath, path):
        return None
    spec = PathFinder.find_spec(name, path)
    if spec is None or spec.loader is None:
        return None
    execute = spec.loader.exec_module

    def exec_module(module: ModuleType) -> None:
        execute(module)
        _add_names(module, FORWARDED[name])

    # Each file has its own loader. Tracebacks and `python -m` need its other methods.
    spec.loader.exec_module = exec_module  # type: ignore[method-assign]
    return spec


def _add_names(module: ModuleType, targets: dict[str, str]) -> None:
    def missing_attribute(name: str) -> Any:
        if name not in targets:
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
        return _load(targets[name], name)

    for name, target in targets.items():
        class_name, _, method = name.rpartition(".")
        if not class_name:
            vars(module).setdefault("__getattr__", missing_attribute)
        elif (owner := vars(module).get(class_name)) and method not in vars(owner):
            setattr(owner, method, _lazy_function(target, method))


def _lazy_function(module: str, name: str) -> Callable[..., Any]:
    return lambda *args, **kwargs: _load(module, name)(*args, **kwargs)


def _load(module: str, name: str) -> Any:
    return getattr(__import__(module, fromlist=[name]), name)


def _holds_source(folder: str) -> bool:
    return any(name.endswith(".py") for _, _, names in os.walk(folder) for name in names)


def install() -> None:
    """Make the old paths and names importable in this process."""
    if _AliasFinder not in sys.meta_path:
        sys.meta_path.insert(0, _AliasFinder)
