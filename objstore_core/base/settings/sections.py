"""Every setting, by section.

Every field is declared with its default as text, its meaning, and the variable that sets it: the
name of section and field (`OBJSTORE_S3_PORT`), or the one given. `docs/configuration.md` is
generated from here. What operators change at run time (weights, pauses) are rows, not settings.
"""

# ruff: noqa: RUF009  one line per setting; `setting` makes a dataclass field

from __future__ import annotations

from collections.abc import Callable
from dataclasses import Field, dataclass, field
from pathlib import Path
from types import SimpleNamespace
from typing import Any, get_type_hints

from objstore_core.base.errors import ConfigurationError
from objstore_core.base.settings import values as text

# A size no object reaches: `inline_from = never`.
NEVER = text.NEVER


def setting(
    default: str,
    doc: str,
    *,
    kind: Callable[[str], object] | None = None,
    env: str | None = None,
) -> Any:
    """A field of a section; `$home` in the default is the home directory.

    A field whose name ends in `_s` is in seconds and also accepts units, such as `5m`.
    """
    metadata = {"default": default, "doc": doc, "kind": kind, "env": env}
    if "$home" in default:
        return field(metadata=metadata)
    # Optional, so that a new setting does not break code that constructs its section.
    declared: Any = field(default_factory=lambda: _parsed_default(declared), metadata=metadata)
    return declared


def _parsed_default(declared: Field[Any]) -> object:
    annotated = SimpleNamespace(__annotations__={"value": declared.type})
    parse = declared.metadata["kind"] or text.BY_TYPE[get_type_hints(annotated, globals())["value"]]
    default = declared.metadata["default"]
    return parse(text.without_time_units(default) if declared.name.endswith("_s") else default)


def drive_reserve(size_bytes: int, fraction: float, reserve_bytes: int | None) -> int:
    """The bytes that stay free on a file system of this size."""
    if reserve_bytes is None:
        reserve_bytes = min(2 << 30, size_bytes // 5, max(128 << 20, (size_bytes - (3 << 29)) // 5))
    return max(int(size_bytes * fraction), reserve_bytes)


# fmt: off
@dataclass(frozen=True, kw_only=True)
class Memory:
    """The memory budget of this host. Workers, caches and buffers [follow from it](how-to/small-host.md)."""
    limit: int = setting("auto", "Memory for all processes of the store on this host. `auto` is the limit of the container or cgroup, or else the machine's memory.", kind=text.size_or_all_memory)


@dataclass(frozen=True, kw_only=True)
class Database:
    """PostgreSQL stores the metadata and the job queue."""
    url: str = setting("", "PostgreSQL URL. If empty, `objstore run` starts an embedded server.", env="DATABASE_URL")
    allow_foreign_tables: bool = setting("false", "Create a new store's tables in a database that already holds those of another application.")
    serve_outdated: bool = setting("false", "Serve requests although the database is older than the drives and may lack revocations or locks. Revoked keys then work until `objstore reconcile`.")
    shared_buffers: int = setting("auto", "Page cache of the embedded server. `auto` is a 16th of `memory.limit` up to 256 MiB, or a 128th if that is more; below 1.5 GiB, it is a 32nd. A vacuum may use half as much again, up to 128 MiB.", kind=text.size_or_share_of_memory)
    reserve_bytes: int | None = setting("", "Writes are refused while the embedded server's disk has less free space than this; 0 never refuses them. If empty, it is half the default of `nodes.reserve_bytes`, so at most 1 GiB.", kind=text.optional_size)
    lookup_connections: int = setting("1", "Connections per gateway worker for batched lookups.", kind=text.positive)
    commit_connections: int = setting("1", "Connections per gateway worker for commit batches.", kind=text.positive)
    waiting_connections: int = setting("1", "Connections per gateway worker for commits that wait for a lock.", kind=text.positive)
    listing_connections: int = setting("2", "Connections per gateway worker for listings.", kind=text.positive)
    misc_connections: int = setting("2", "Connections per gateway worker for everything else.", kind=text.positive)
    connect_timeout_s: float = setting("5", "Connection timeout.", kind=text.positive_number)
    hosts_file: Path | None = setting("", "File with libpq keywords, such as `host=db1,db2`, that replace the URL's; read for each new connection. `objstore run` keeps one in a cluster.", kind=text.optional_path)
    failover_wait_s: float = setting("0", "How long requests wait for an unreachable database before they fail with 503. In a cluster, `objstore run` makes it 20 unless it is set.", kind=text.number)
    answer_timeout_s: float = setting("30", "Timeout of a data path statement, after which its outcome is unknown.", kind=text.positive_number)
    lock_timeout_s: float = setting("2", "How long a commit waits for a key or bucket lock before 503 SlowDown.", kind=text.positive_number)
    idle_transaction_s: float = setting("5", "How long a transaction may sit idle before the server ends it.", kind=text.positive_number)


@dataclass(frozen=True, kw_only=True)
class Redis:
    """Redis delivers job ids, counts rate limits, passes reads to `mc watch`, and holds no durable state."""
    url: str = setting("", "Redis URL. If empty, `objstore run` starts an embedded server.", env="REDIS_URL")


@dataclass(frozen=True, kw_only=True)
class S3:
    """The S3 port."""
    host: str = setting("127.0.0.1", "Address the gateway listens on.")
    dual_stack: bool = setting("false", "With the host `0.0.0.0`, also listen on every IPv6 address, as `objstore server` does for `:PORT`.")
    port: int = setting("9000", "Port the gateway listens on.", kind=text.port)
    url: str = setting("", "Public URL of the S3 API, such as `https://s3.example.org`. Defaults to the listening address.", kind=text.origin)
    workers: int = setting("auto", "Gateway worker processes; `auto` is one per two cores, which leaves the others to PostgreSQL, nodes and the kernel, and at most one per 768 MiB of `memory.limit`.", kind=text.count_or_half_the_cores)
    region: str = setting("us-east-1", "Region name clients sign for.")
    any_region: bool = setting("false", "Accept any region in signatures and in CreateBucket, as a MinIO without a region does.")
    minio_routes: bool = setting("true", "Serve MinIO's health checks and admin API under `/minio/`. Turn it off to give those paths back to a bucket named `minio`.")
    default_cors_origins: tuple[str, ...] = setting("", "Origins that browsers may use with a bucket that has no CORS rules; `*` and `?` are wildcards. `objstore server` takes them from `MINIO_API_CORS_ALLOW_ORIGIN`, or allows all.")
    empty_put_without_length: bool = setting("false", "Take a PUT with neither `Content-Length` nor `Transfer-Encoding` as empty, as `objstore server` does. Otherwise it gets 411, as at AWS.")
    domains: tuple[str, ...] = setting("localhost,s3.localhost", "Domains for virtual-hosted addressing (`bucket.DOMAIN`).")
    inflight: int = setting("1024", "Maximum requests at work in one worker; further ones are queued. Transfers of large bodies are limited by [memory](memory.md) instead.", kind=text.positive)
    queue_timeout_s: float = setting("10", "How long a new request waits for its turn, or for memory, before it gets 503 SlowDown.", kind=text.number)
    retry_after_s: int = setting("1", "Seconds in the `Retry-After` header of a 503.", kind=text.positive)
    max_skew_s: int = setting("900", "Maximum clock skew of a signed request.", kind=text.positive)
    idle_timeout_s: float = setting("60", "Idle timeout while transferring a body. Unless you set it, a [paused download](memory.md#paused-downloads) is kept longer.", kind=text.positive_number)
    keep_alive_s: float = setting("75", "How long a connection may stay open without a request.", kind=text.positive_number)
    stall_timeout_s: float = setting("25", "A request that waits this long for drives or the database without any progress fails with 503.", kind=text.positive_number)
    signature_v2: bool = setting("true", "Accept AWS Signature Version 2, in the header and in presigned URLs.")
    access_log: bool = setting("true", "One JSON line per request at level info.")
    backlog: int = setting("4096", "Connections the kernel queues before they are accepted.", kind=text.positive)


@dataclass(frozen=True, kw_only=True)
class Swift:
    """The OpenStack Swift API. It shares TLS, trusted proxies and timeouts with the S3 port."""

    port: int | None = setting("", "Port of the Swift API. Empty turns it off.", kind=text.optional_port)
    host: str = setting("", "Address it listens on. Defaults to `s3.host`.")
    url: str = setting("", "Public URL, such as `https://swift.example.org`. Defaults to the one that the client logged in at.", kind=text.origin)
    workers: int = setting("1", "Worker processes.", kind=text.positive)
    token_ttl_s: float = setting("86400", "Lifetime of a token.", kind=text.token_lifetime)


@dataclass(frozen=True, kw_only=True)
class Sftp:
    """The SFTP server. It needs the extra `sftp`. Its limits apply to each worker."""

    port: int | None = setting("", "Port of the SFTP server. Empty turns it off.", kind=text.optional_port)
    host: str = setting("", "Address it listens on. Defaults to `s3.host`.")
    dual_stack: bool = setting("false", "With the host `0.0.0.0`, also listen on IPv6.")
    workers: int = setting("1", "Worker processes.", kind=text.positive)
    host_key_file: Path | None = setting("", "A private key to use instead of the generated host keys.", kind=text.optional_path)
    keys_only: bool = setting("false", "Accept only SSH keys, and no secret key or directory password.")
    connections: int = setting("500", "Most connections that are logged in. One user gets half of them.", kind=text.positive)
    idle_timeout_s: float = setting("900", "A connection without any request for this long is closed.", kind=text.positive_number)
    memory_bytes: int = setting("1GiB", "Most memory for the buffers of open files. One user gets half of it.", kind=text.size_within("64MiB", "1TiB"))
    ciphers: str = setting("aes128-gcm@openssh.com,aes256-gcm@openssh.com,aes128-ctr,aes192-ctr,aes256-ctr", "Ciphers, separated by commas.")
    macs: str = setting("", "MAC algorithms. Defaults to AsyncSSH's.")
    key_exchanges: str = setting("", "Key exchange algorithms. Defaults to AsyncSSH's.")
    key_algorithms: str = setting("", "Signature algorithms of users' keys. Defaults to AsyncSSH's.")


@dataclass(frozen=True, kw_only=True)
class Namespace:
    """Only for a store that has joined a namespace. Other cells reach it on its cell port."""
    port: int | None = setting("", "The cell port. Defaults to the S3 port plus 7.", kind=text.optional_port)
    host: str = setting("", "Address it listens on. Defaults to `s3.host`.")
    workers: int = setting("1", "Processes that serve the requests of other cells.", kind=text.positive)
    lease_port: int | None = setting("", "With automatic failover, this port and the next serve the lease service. Defaults to the cell port plus 1.", kind=text.optional_port)
    lease_address: str = setting("", "HOST[:PORT] at which the other sites reach this host's lease port. Defaults to the host in the cell's address.")
    max_isolation_s: float = setting("0", "A cell that has not reached the directory for this long refuses all requests. With 0 it keeps serving with the identities that it has.", kind=text.number)


@dataclass(frozen=True, kw_only=True)
class Console:
    """The console port: the dashboard, the REST and GraphQL APIs and the Django admin."""
    host: str = setting("127.0.0.1", "Address the console listens on.")
    dual_stack: bool = setting("false", "With the host `0.0.0.0`, also listen on every IPv6 address, as `objstore server` does for `:PORT`.")
    port: int = setting("9001", "Port the console listens on.", kind=text.port)
    threads: int = setting("4", "Threads that run requests; each uses a database connection. Transferring an object body needs none.", kind=text.positive)
    allowed_hosts: tuple[str, ...] = setting("*", "Allowed values of the Host header.")
    url: str = setting("", "Public URL of a console behind a proxy, such as `https://console.example.org`. With https, cookies are marked Secure. Unless `proxy.trusted` is set, every peer with a private address is then trusted as a proxy.", kind=text.origin)
    login_failures: int = setting("10", "Failed log-ins after which a user name, or an address, is locked out.", kind=text.positive)
    lockout_s: float = setting("900", "How long a lock-out lasts.", kind=text.positive_number)
    require_second_factor: bool = setting("false", "Operators and users of the Django admin must set up two-factor authentication before their log-in can do anything else. Tokens and access keys are not affected.")
    secret_key_file: Path = setting("$home/keys/django.key", "File with Django's secret key; created on first start.")
    debug: bool = setting("false", "Show Django's debug pages. Do not enable in production.")


@dataclass(frozen=True, kw_only=True)
class Graphql:
    """The GraphQL API on the console port."""
    max_cost: int = setting("25000", "A request that may cost more is refused before it runs. A field costs 1 for each value, and a call of a service 100.", kind=text.positive)
    timeout_s: float = setting("30", "After this long, a request starts no further call of a service.", kind=text.positive_number)


@dataclass(frozen=True, kw_only=True)
class Oidc:
    """OpenID Connect, for AssumeRoleWithWebIdentity and for logging in to the dashboard."""
    issuers: tuple[str, ...] = setting("", "URLs of the issuers whose tokens are accepted, separated by commas. They need https, except on loopback.", kind=text.secure_urls)
    extra_origins: tuple[str, ...] = setting("", "Other origins that an issuer's keys or token endpoint may be on, such as `https://www.googleapis.com`.", kind=text.secure_urls)
    ca_file: Path | None = setting("", "PEM certificates to verify issuers with, instead of the public authorities.", kind=text.optional_path)
    login_issuer: str = setting("", "The issuer for dashboard log-ins, which must be one of `issuers`. Empty turns them off.")
    login_client_id: str = setting("objstore", "The dashboard's client id at that issuer.")
    login_client_secret_file: Path | None = setting("", "File with the client's secret. Empty for a public client.", kind=text.optional_path)
    login_claim: str = setting("sub", "The claim that identifies a console account: `sub`, or `email`, which the issuer must have verified.", kind=text.one_of("sub", "email"))

    def allows(self, issuer: str) -> bool:
        return issuer.rstrip("/") in self.issuers


@dataclass(frozen=True, kw_only=True)
class Tls:
    """HTTPS on the S3 and console ports. The files are reloaded when they change."""
    cert_file: Path | None = setting("", "PEM certificate chain. Setting it turns TLS on.", kind=text.optional_path)
    key_file: Path | None = setting("", "PEM private key without a passphrase, unless the certificate file contains it.", kind=text.optional_path)


@dataclass(frozen=True, kw_only=True)
class Notify:
    """[Messages about the store's problems](how-to/notifications.md), in addition to the saved addresses."""
    urls: str = setting("", "Apprise URLs or webhooks, separated by spaces or commas.")
    urls_file: Path | None = setting("", "File with more of them, one on each line.", kind=text.optional_path)
    heartbeat_url: str = setting("", "This host requests it every minute while the store serves.")


@dataclass(frozen=True, kw_only=True)
class Outbound:
    """[Requests to outside services](outbound.md), such as webhooks, remotes, tiers and Vault."""
    ca_file: Path | None = setting("", "PEM certificates of private authorities, which are trusted in addition to the system's. It may be a directory of such files.", kind=text.optional_path)


@dataclass(frozen=True, kw_only=True)
class Proxy:
    """Reverse proxies in front of the S3 port and the console."""
    trusted: tuple[str, ...] = setting("", "IP addresses and CIDR networks whose `X-Forwarded-For` and `X-Forwarded-Proto` are trusted.", kind=text.networks)


@dataclass(frozen=True, kw_only=True)
class Metrics:
    """The metrics port."""
    host: str = setting("127.0.0.1", "Address of the metrics port.")
    port: int = setting("9091", "Port of `/metrics`, `/health`, `/ready`.", kind=text.port)
    roles: tuple[str, ...] = setting("gateway", "The roles of this home that `/ready` speaks for, such as `node,worker`. A gateway must be ready, and any other role running.")
    peers: tuple[str, ...] = setting("", "Metrics ports of other homes, as `HOST` or `HOST:PORT`, whose figures are added to this home's.")
    write_every_s: float = setting("1", "How often each process saves its metrics.", kind=text.positive_number)


@dataclass(frozen=True, kw_only=True)
class Nodes:
    """Storage nodes and how others reach them."""
    host: str = setting("127.0.0.1", "Address node daemons listen on.")
    port: int = setting("9101", "Port of the first node daemon of this host; the others follow.", kind=text.port, env="OBJSTORE_NODE_PORT")
    key_file: Path = setting("$home/keys/node.key", "File with the key that authenticates gateways and workers to nodes.")
    socket_dir: Path = setting("$home/run", "Directory of the Unix sockets that hand out file descriptors.")
    descriptors: bool = setting("true", "Use file descriptors from nodes of the same host instead of HTTP.")
    tls: bool = setting("false", "Nodes serve HTTPS, with a certificate for the address that they listen on. `cluster init --tls` sets it.")
    io_uring: bool = setting("true", "Ignored: all writes use threads. Accepted so that existing configurations still start.")
    gone_after_s: float = setting("10", "How long a drive may be missing before it is marked gone and its shards are repaired.", kind=text.positive_number)
    poll_s: float = setting("1", "Interval between node health checks.", kind=text.positive_number)
    reserve_fraction: float = setting("0.05", "Fraction of each drive to keep free.", kind=text.fraction)
    reserve_bytes: int | None = setting("", "Bytes to keep free on each drive; the larger reserve applies. If empty, it is a fifth of what the disk has beyond 1.5 GiB, between 128 MiB and 2 GiB, and at most a fifth of the disk.", kind=text.optional_size)
    request_timeout_s: float = setting("10", "Timeout of a request to a node. It is extended up to sixfold while the drive completes other writes.", kind=text.positive_number)

    def reserve(self, size_bytes: int) -> int:
        """Bytes kept free of a file system of that size."""
        return drive_reserve(size_bytes, self.reserve_fraction, self.reserve_bytes)


@dataclass(frozen=True, kw_only=True)
class Coding:
    """Storage policies and erasure coding."""
    default_policy: str = setting("ec-6-3", "Storage policy of new buckets. If unset, the database holds it, and it is chosen to fit the drives until an operator sets it.", kind=str.lower)
    inline_from: int = setting("8MiB", "Minimum size at which an upload is erasure-coded inline instead of packed first; `never` packs all, `0` packs none.", kind=text.size_or_never)
    cell_size: int = setting("128KiB", "Stripe cell size per drive.", kind=text.size_within("4KiB", "4MiB", step="4KiB"))
    segment_size: int = setting("64MiB", "Maximum segment size.", kind=text.size_within("1MiB", "1GiB", step="4KiB"))
    compression: bool | None = setting("auto", "`on` or `off` sets the store's [compression at rest](compression.md) at each start. `auto` leaves it as it is, which is off in a new store.", kind=text.boolean_or_auto)
    fast_path: bool = setting("true", "Call ISA-L directly if its output matches pyeclib's.")


@dataclass(frozen=True, kw_only=True)
class Packing:
    """Open pack segments of small objects."""
    seal_after_s: float = setting("30", "Age at which a pack segment is sealed if it has reached the minimum size.", kind=text.positive_number)
    seal_min_bytes: int = setting("4MiB", "Minimum size for sealing a pack segment before its maximum age.", kind=text.size)
    open_max_s: float = setting("900", "Age at which any pack segment is sealed.", kind=text.positive_number)
    lag_s: float = setting("1.0", "A replica that lags this far behind the write quorum is closed.", kind=text.positive_number)
    lease_s: float = setting("30", "Duration of a worker's lease on its open segments.", kind=text.positive_number)
    memory_budget: int = setting("320MiB", "Most memory per worker for uploads on their way to the drives; others wait, or go to a temporary file. The host's [memory budget](memory.md) may allow less.", kind=text.size)


@dataclass(frozen=True, kw_only=True)
class Caches:
    """Caches of one gateway worker."""
    identities: int = setting("10000", "Number of access keys and buckets to cache.", kind=text.positive)
    bodies: int = setting("128MiB", "Size of the in-memory cache of small objects; `0` disables it.", kind=text.size)
    body_max_bytes: int = setting("64KiB", "Largest object in that cache, up to 256 KiB. One over 64 KiB is cached at its first read.", kind=text.size_within("1", "256KiB"))
    body_ttl_s: float = setting("30", "Longest time that an object stays in that cache. It may leave after half of this, or when the cache is full.", kind=text.positive_number)


@dataclass(frozen=True, kw_only=True)
class Jobs:
    """Background work."""
    workers: int = setting("2", "Maximum processes of one worker for the store's own jobs, such as repair. An idle worker keeps none.", kind=text.positive)
    external_threads: int = setting("16", "Threads of one worker for jobs that call a tier, remote, event target or KMS. Each destination takes one at a time.", kind=text.positive)
    poll_s: float = setting("1", "How often the dispatcher polls for due jobs.", kind=text.positive_number)
    sweep_after_s: float = setting("60", "Delay before a job lost in delivery is sent again. In a cluster, `objstore run` makes it 10.", kind=text.positive_number)
    save_every_s: float = setting("5", "How often a running job saves its progress.", kind=text.positive_number)
    drive_timeout_s: float = setting("30", "How long background work waits for one read, write or flush of a drive on the same host.", kind=text.positive_number)
    keep_days: int = setting("7", "Days finished jobs are kept.", kind=text.days)
    feed_keep_days: int = setting("7", "Days that changes are kept for a lagging consumer of the change feed before it must resync.", kind=text.positive)
    grace_s: float = setting("60", "How long replaced copies stay readable.", kind=text.number)
    compact_below: float = setting("0.6", "A segment is compacted when its live fraction falls below this.", kind=text.fraction)
    compact_after_s: float = setting("600", "Minimum time since a segment's last change before it is compacted.", kind=text.number)
    erase_within_s: float = setting("2592000", "Time within which deleted bytes move to the trash, even if that frees little space (30 days); 0 leaves them to compaction.", kind=text.number)
    trash_s: float = setting("86400", "Maximum time files stay in the trash, and how long unused copies stay on remote tiers.", kind=text.number)
    trash_fraction: float = setting("1", "Maximum fraction of a drive used by trash. It also [gives way](space.md) as the disk fills.", kind=text.fraction)
    scrub_period_s: float = setting("2592000", "Time within which every shard is verified (30 days).", kind=text.positive_number)
    scrub_rate: int = setting("16MiB", "Bytes per second that a scrub reads from all drives together; raised as needed to keep the period.", kind=text.size_within("1KiB", "1024GiB"))
    anti_entropy_interval_s: int = setting("86400", "Time between comparisons of all drives' file listings with the database.", kind=text.positive)
    anti_entropy_batch: int = setting("50000", "Files of a drive that are compared in one step. Smaller batches need less memory and more queries.", kind=text.positive)
    move_rate: int = setting("128MiB", "Bytes per second that a rebalance, or the drain of one drive, moves at most.", kind=text.size_within("1KiB", "1024GiB"))
    upload_ttl_s: float = setting("86400", "Idle time after which a multipart upload is aborted, unless a lifecycle rule for incomplete uploads covers it.", kind=text.positive_number)


@dataclass(frozen=True, kw_only=True)
class Backups:
    """Backups of the database. Give every host the same values."""
    enabled: bool = setting("true", "Take base backups on a schedule, and archive WAL between them.")
    destination: str = setting("drives", "`drives`, an existing directory, or a Django storage: `s3`, `azure`, `gcs`, `sftp` or a class's dotted path.", kind=text.backup_destination)
    options_file: Path | None = setting("", "JSON file with the options of the Django storage.", kind=text.optional_path)
    interval_s: float = setting("86400", "Time between base backups.", kind=text.positive_number)
    first_after_s: float = setting("600", "Delay before the first scheduled backup of a new store.", kind=text.number)
    keep_s: float = setting("259200", "How far back backups are kept. The newest one that passed its restore test never expires.", kind=text.number)
    keep_at_most: int = setting("10", "Maximum number of tested base backups, even if that covers less time.", kind=text.positive)
    scratch_dir: Path = setting("$home", "Existing directory for temporary files. A restore test needs room for a copy of the database.")


@dataclass(frozen=True, kw_only=True)
class Events:
    """Bucket notifications."""
    retry_s: float = setting("259200", "How long an event is retried before it becomes a dead letter.", kind=text.positive_number)
    listeners: int = setting("256", "Clients such as `mc watch` that may listen on one gateway worker. One tenant's buckets can have half of them.", kind=text.positive)
    dead_letter_s: float = setting("1209600", "How long a dead letter is kept.", kind=text.positive_number)


@dataclass(frozen=True, kw_only=True)
class Lifecycle:
    """Lifecycle rules."""
    day_s: float = setting("86400", "Length of a day in lifecycle rules. Shorten it only for tests: objects expire sooner. Rules are applied 24 times per day, at most once a second.", kind=text.positive_number)


@dataclass(frozen=True, kw_only=True)
class Tiering:
    """Tiering by access."""
    promote_percent: float = setting("5", "Share of a bucket's bytes in the colder levels that reads may bring back to the frequent level in a day.", kind=text.positive_number)
    promote_bytes: int = setting("1GiB", "Bytes that each bucket may bring back in a day, if that is more than the share.", kind=text.size)


@dataclass(frozen=True, kw_only=True)
class Crypto:
    """Keys outside the database."""
    master_key_file: Path = setting("$home/keys/master.key", "File with the master key, which encrypts secret keys and the local KMS keys; created on first start.")
    keys_on_drives: bool | None = setting("auto", "`on` keeps the keys on the drives, encrypted under the root password or a passphrase, and `off` removes them. `auto` keeps them if the home is on a data disk.", kind=text.boolean_or_auto, env="OBJSTORE_KEYS_ON_DRIVES")
    keys_passphrase_file: Path | None = setting("", "File whose first line protects the keys on the drives, instead of the root password.", kind=text.optional_path, env="OBJSTORE_KEYS_PASSPHRASE_FILE")
    accept_old_signatures: bool = setting("true", "After a rotation of the master key, accept the presigned URLs and table credentials of the old key until they expire. Turn it off if that key has leaked.")


@dataclass(frozen=True, kw_only=True)
class Encryption:
    """Encryption at rest."""
    always: bool = setting("false", "Encrypt every new object, with SSE-S3 unless the request or the bucket chooses otherwise.")


@dataclass(frozen=True, kw_only=True)
class Kms:
    """Providers of the keys that protect encrypted objects."""
    provider: str = setting("local", "Provider of new keys: `local`, `secret`, `vault` or `pkcs11`.", kind=text.one_of("local", "secret", "vault", "pkcs11"))
    secret: str = setting("", "What the provider `secret` derives its keys from. `objstore server` takes it from `MINIO_KMS_SECRET_KEY`.")
    implied_key: str = setting("", "Key for SSE-KMS requests if neither they nor the bucket name one. A start creates it for all tenants. `objstore server` takes the name from `MINIO_KMS_SECRET_KEY`.")
    timeout_s: float = setting("5", "How long a request waits for a provider before it fails with 503.", kind=text.positive_number)
    vault_url: str = setting("", "Vault's address, such as `https://vault.example.org:8200`.", kind=text.origin)
    vault_token_file: Path | None = setting("", "File with a Vault token; read at each use.", kind=text.optional_path)
    vault_mount: str = setting("transit", "Path of the transit engine.")
    vault_namespace: str = setting("", "Vault namespace.")
    vault_ca_file: Path | None = setting("", "PEM file with the CA of Vault's certificate.", kind=text.optional_path)
    pkcs11_module: Path | None = setting("", "The HSM's PKCS#11 library.", kind=text.optional_path)
    pkcs11_token: str = setting("", "Label of the token.")
    pkcs11_pin_file: Path | None = setting("", "File with the token's user PIN.", kind=text.optional_path)


@dataclass(frozen=True, kw_only=True)
class Websites:
    """Static websites, served on the S3 port."""
    domains: tuple[str, ...] = setting("s3-website.localhost", "Domains of websites (`bucket.DOMAIN`).")
    hosts: tuple[str, ...] = setting("", "Host names that serve the website of the bucket with the same name.")
    max_age_s: float = setting("3600", "How long caches may keep files other than HTML that have no `Cache-Control` of their own.", kind=text.number)


@dataclass(frozen=True, kw_only=True)
class Cdns:
    """CDNs in front of buckets."""
    repeat_after_s: float = setting("30", "Each purge is sent again after this long, for responses that were on their way to the CDN.", kind=text.positive_number)
    signed_ttl_s: float = setting("60", "Longest time that an edge serves a private object to signed URLs before the store checks the signer's rights again.", kind=text.number)


@dataclass(frozen=True, kw_only=True)
class BucketLogs:
    """Server access logs, delivered into a bucket."""
    interval_s: float = setting("60", "How long a process collects a bucket's records before it writes them as one object.", kind=text.positive_number)


@dataclass(frozen=True, kw_only=True)
class Select:
    """S3 Select. Each gateway worker, and the console, has its own pool of query processes."""
    processes: int = setting("3", "Maximum query processes in a pool. Each runs one query at a time. If there are several, a tenant leaves one to the others.", kind=text.positive)
    queue: int = setting("64", "Maximum queries of one tenant that wait for a process of a pool; further ones get 503 SlowDown.", kind=text.positive)
    queue_timeout_s: float = setting("120", "How long a query may wait for a process.", kind=text.positive_number)
    timeout_s: float = setting("600", "How long a query may run, including the time its client takes to read the result.", kind=text.positive_number)
    memory_bytes: int = setting("512MiB", "Memory limit of a query process.", kind=text.size_within("128MiB", "1TiB"))
    idle_s: float = setting("30", "How long an unused query process is kept.", kind=text.positive_number)


@dataclass(frozen=True, kw_only=True)
class Limits:
    """Request and account limits."""
    put_bytes: int = setting("5GiB", "Largest body of one PUT or part.", kind=text.size_within("1MiB", "5TiB"))
    part_min_bytes: int = setting("5MiB", "Minimum size of a multipart upload part, except the last.", kind=text.size)
    header_bytes: int = setting("16KiB", "Maximum size of a request's header values.", kind=text.size_within("4KiB", "64KiB"))
    buckets: int = setting("1000", "Maximum number of buckets per tenant.", kind=text.positive)
    overload_latency_s: float = setting("2", "When most small requests take longer than this or time out, the busiest tenants get 503 SlowDown. 0 turns this adaptive limit off.")
    overload_min_rate: int = setting("50", "Requests per second that the adaptive limit always leaves to a tenant, in each process.", kind=text.positive)
    overload_max_rate: float = setting("0", "Most requests per second of a tenant, in each process, while the adaptive limit is in force. 0 sets no maximum.", kind=text.number)

    def __post_init__(self) -> None:
        if 0 < self.overload_max_rate < self.overload_min_rate:
            raise ConfigurationError("limits.overload_max_rate must be 0, or at least limits.overload_min_rate.")


@dataclass(frozen=True, kw_only=True)
class Logs:
    """Logs: JSON, one line per event."""
    level: str = setting("info", "debug, info, warning or error.", kind=text.log_level)


@dataclass(frozen=True, kw_only=True)
class Cluster:
    """What `objstore run` sets up on first start."""
    idle_s: float = setting("90", "The console, Swift, SFTP, the metrics port and the workers start on demand, and exit after this long without use. 0 keeps them running.", env="OBJSTORE_IDLE_S", kind=text.number)
    nodes: int = setting("3", "Node daemons, each in a zone of its own. With drive paths there is one.", kind=text.positive)
    drives: int = setting("4", "Drives of each node, unless drive paths are given.", kind=text.positive)
    agent_port: int = setting("8009", "Port on which the hosts of a cluster exchange their state. If it is taken, a free one is used.", kind=text.port)
    id: str = setting("", "The cluster that this host belongs to. A start refuses any other store, and never creates one.")
    secret: str = setting("", "What the hosts that `objstore server` lists prove to each other; the root password if empty. It needs at least 12 characters.")
    secret_file: Path | None = setting("", "File with that secret, which takes precedence.", kind=text.optional_path)
    discovery_port: int = setting("8010", "Port on which those hosts find each other. It must be the same on all.", kind=text.port)
    listed_hosts: str = setting("", "Their addresses. `objstore server` sets it from its arguments.")
    listed_as: str = setting("", "This host's address among them. `objstore server` sets it.")
    tenant: str = setting("default", "Name of the first tenant.")
    access_key: str = setting("", "Root access key of the first tenant; generated if empty.", env="OBJSTORE_ROOT_ACCESS_KEY")
    secret_key: str = setting("", "Root secret key of the first tenant; generated if empty.", env="OBJSTORE_ROOT_SECRET_KEY")
    admin_user: str = setting("", "Name of the console's first user; `admin` at first if empty. If it was also the root access key, a new name deletes that key.", env="OBJSTORE_ADMIN_USER")
    admin_password: str = setting("", "Password of the console's user `admin`, set at each start; generated if empty.", env="OBJSTORE_ADMIN_PASSWORD")
    minio_webhooks: bool = setting("false", "Register the webhooks and brokers of `MINIO_NOTIFY_*` at each start, as `objstore server` does.", env="OBJSTORE_MINIO_WEBHOOKS")
    apply: Path | None = setting("", "File of tenants, buckets and users that is applied at each start, before the store is ready.", kind=text.optional_path, env="OBJSTORE_APPLY")
    minio_identity: bool = setting("false", "Register the identity sources of `MINIO_IDENTITY_*` at each start, as `objstore server` does.", env="OBJSTORE_MINIO_IDENTITY")
    default_buckets: str = setting("", "Buckets of the first tenant that each start creates if they are missing, such as `a,b:download`. `objstore server` also takes `MINIO_DEFAULT_BUCKETS` and empty directories.", env="OBJSTORE_DEFAULT_BUCKETS")


@dataclass(frozen=True, kw_only=True)
class Proof:
    """Fault injection for durability tests. Never set these in production."""
    failpoints: str = setting("", "Failpoints armed from the start, `name=action@n;...`.", env="OBJSTORE_FAILPOINTS")
    skip_fsync: bool = setting("false", "Skip every fsync, to check that the durability tests detect it.")
    skip_epoch_check: bool = setting("false", "Skip the epoch check at commit, to check that the durability tests detect it.")
# fmt: on
