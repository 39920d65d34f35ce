"""Every command, in the groups of `objstore help`. It does not load Django, so help is quick."""

from __future__ import annotations

from difflib import get_close_matches

from objstore_core.base.settings.common import common_settings_help

# What most people need. The help and the reference show these first.
COMMON = {
    "server": "Start a store that is all in DIR, as in a container",
    "run": "Start a trial store, or one on several disks or hosts",
    "status": "Show whether the store is running and healthy",
    "doctor": "Find what is wrong, and say how to fix it",
    "bucket create": "Create a bucket",
    "bucket list": "List the buckets",
    "key create-app": "Give an application a key for its buckets",
    "drive add": "Add a disk",
    "drive replace": "Replace a failed disk",
    "keys export": "Back up the keys that a recovery needs",
    "backup list": "Show how far back the database can be restored",
    "import": "Copy buckets from MinIO or another S3 server",
}
GROUPS = {
    "Run a store": {
        "run": "Start a whole store on this machine",
        "server": "Start it with MinIO's command line and variables",
        "serve": "Start one process of a cluster",
        "status": "Show whether the store is running and healthy",
        "doctor": "Check this host and say how to fix what is wrong",
        "notify": "Send the store's problems to mail, chat or a webhook",
        "apply": "Create the buckets, users and keys that a file declares",
        "export": "Print the store's buckets, users and keys as such a file",
    },
    "Buckets and objects": {
        "bucket": "Create, list, configure, move and delete buckets",
        "lifecycle": "Preview what a bucket's lifecycle rules would do",
        "lock": "Set the retention and legal hold of an object",
        "website": "Serve a bucket as a static website",
        "audit": "Keep and verify a durable record of a bucket's operations",
        "access_log": "Deliver a bucket's access log to another bucket",
        "inventory": "Schedule reports that list a bucket's objects",
        "usage": "Show requests and bytes by day",
    },
    "Access": {
        "key": "Create, rotate and disable S3 access keys",
        "token": "Create and revoke tokens for the REST API",
        "ssh_key": "Register and revoke SSH keys for SFTP",
        "tenant": "Manage tenants and their limits",
        "user": "Manage a tenant's users",
        "group": "Manage IAM groups",
        "role": "Manage IAM roles",
        "policy": "Manage IAM policies",
        "identity": "Manage log-ins through LDAP and OpenID Connect",
        "oidc": "Manage OpenID Connect providers and log-ins",
        "session": "List and revoke temporary credentials",
        "totp": "List and reset console users' second factors",
        "lockout": "List and lift lockouts after failed log-ins",
    },
    "Integrations": {
        "events": "Manage the targets of bucket notifications",
        "remote": "Register other S3 servers",
        "replication": "Show and verify replication to remotes",
        "import": "Import buckets from MinIO or another S3 server",
        "volume": "Show and convert the volume that MinIO has left",
        "tier": "Manage storage classes and remote tiers",
        "tiering": "Move objects by how long they go unread",
        "cdn": "Attach buckets to CDNs and purge their caches",
    },
    "Hosts, drives and jobs": {
        "cluster": "Add hosts, show details and verify stored data",
        "drive": "Add, drain, scrub and remove drives",
        "durability": "Show which failures stored data survives",
        "namespace": "Join several stores and fail over between them",
        "witness": "Be the third site of automatic failover",
        "jobs": "Inspect and control background jobs",
        "feed": "Manage the consumers of the change feed",
    },
    "Encryption and recovery": {
        "kms": "Manage the keys of encrypted objects",
        "keys": "Export, import and rotate the master and node keys",
        "backup": "Create, verify and restore database backups",
        "rebuild": "Rebuild a lost database from the drives",
        "reconcile": "Take in data that is newer than the database",
        "flush_journal": "Copy all metadata changes to the drives now",
    },
    "Set-up and help": {
        "prepare_store": "Prepare the database of a store that uses `serve`",
        "migrate": "Update the database's schema after an upgrade",
        "completion": "Print a completion script for bash, zsh or fish",
        "version": "Show the version",
        "help": "List the commands, or describe one",
    },
}
COMMANDS = {name: summary for group in GROUPS.values() for name, summary in group.items()}

# These are not management commands, so that a storage node does not load Django.
MODULES = {
    "run": "objstore_site.local.__main__",
    "serve": "objstore_site.serve",
    "server": "objstore_site.server.command",
    "witness": "objstore_site.cell.witness",
}
BUILT_IN = ("help", "version")
# These run when named, but are not listed: our internal ones, and those of Django and its apps.
UNLISTED = frozenset({
    "dispatch", "s3_compatibility",
    "axes_list_attempts", "axes_reset", "axes_reset_failure_logs", "axes_reset_ip",
    "axes_reset_ip_username", "axes_reset_logs", "axes_reset_username", "changepassword", "check",
    "clearsessions", "collectstatic", "compilemessages", "createcachetable", "createsuperuser",
    "dbshell", "diffsettings", "dumpdata", "findstatic", "flush", "generateschema", "inspectdb",
    "loaddata", "makemessages", "makemigrations", "optimizemigration", "remove_stale_contenttypes",
    "runserver", "sendtestemail", "shell", "showmigrations", "spectacular", "sqlflush",
    "sqlmigrate", "sqlsequencereset", "squashmigrations", "startapp", "startproject", "test",
    "testserver",
})  # fmt: skip
_LABELS = {"run": "run [DRIVE_PATH ...]", "server": "server DIR{1...N}", "serve": "serve ROLE"}
_HEAD = """\
objstore is a distributed, S3-compatible object store.

usage: objstore [--home DIR] [--config FILE] COMMAND [ARGUMENT ...]"""
_FOOT = """
`objstore help COMMAND [SUBCOMMAND]` describes a command and its flags.
`objstore help settings` lists the flags that every command takes.
"""


def is_known(name: str) -> bool:
    """Whether there is such a command, listed or not."""
    return name in COMMANDS or name in UNLISTED


def overview() -> str:
    """What `objstore help` prints."""
    sections = [_HEAD, _section("Common commands", COMMON), common_settings_help()]
    sections += [_section(title, commands) for title, commands in GROUPS.items()]
    return "\n\n".join(sections) + f"\n{_FOOT}"


def _section(title: str, commands: dict[str, str]) -> str:
    lines = [f"  {_LABELS.get(name, name):<22}{text}" for name, text in commands.items()]
    return "\n".join([f"{title}:", *lines])


def unknown_command(name: str) -> str:
    """The error for a mistyped command. It suggests listed commands only."""
    close = get_close_matches(name.lower(), COMMANDS, n=1)
    return f"Unknown command: {name!r}." + (f" Did you mean {close[0]}?" if close else "")
