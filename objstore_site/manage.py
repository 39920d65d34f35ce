"""Commands of the store. They reach the running store of `$OBJSTORE_HOME` (default `./var`) by
themselves.
"""

import atexit
import gc
import importlib
import sys

import django
from django.apps import apps
from django.conf import settings
from django.core.management import BaseCommand, ManagementUtility, get_commands
from django.db.utils import OperationalError

from objstore_core.base import pasteable
from objstore_core.base.config import config, default_environment
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import bridge
from objstore_core.base.request_context import acting_as
from objstore_core.base.settings.flags import consume_flags
from objstore_core.django_helpers.commands import command_context
from objstore_site.command_line import catalogue, guard
from objstore_site.home import last_run, membership, minio_settings, record
from objstore_site.running import reach_running_store
from objstore_site.startup import copies

# What needs no database.
OFFLINE = {
    "help", "check", "makemigrations", "diffsettings", "collectstatic", "findstatic",
    "reconcile", "s3_compatibility", "doctor", "backup", "status", "completion",
}  # fmt: skip
# What is for a store that does not run: it brings its own database.
STOPPED = {"rebuild"}
# The verbs of `cluster` that work without a database.
WITHOUT_DATABASE = {
    "init",
    "join",
    "set-address",
    "unit",
    "settings",
    "recover",
    "members",
    "patronictl",
    "proxy-config",
    "upgrade-postgresql",
}


class _Utility(ManagementUtility):
    """Django's dispatcher, with our list of commands and our guard."""

    def main_help_text(self, commands_only: bool = False) -> str:
        return "\n".join(sorted(catalogue.COMMANDS)) if commands_only else catalogue.overview()

    def fetch_command(self, subcommand: str) -> BaseCommand:
        command = super().fetch_command(subcommand)
        return guard.guarded(subcommand, type(command))() if subcommand in guard.HARM else command


def main() -> None:
    """Run one command; a store that cannot be reached is one sentence, not a traceback."""
    default_environment("DJANGO_SETTINGS_MODULE", "objstore_site.settings")
    atexit.register(bridge.freeze)
    try:
        sys.argv[1:] = consume_flags(sys.argv[1:])
        membership.apply()
        minio_settings.apply(config().explicit)
        if sys.argv[1:2] == ["backup"] and membership.read(config().home) is None:
            last_run.apply()
        if sys.argv[1:3] != ["keys", "export"] and sys.argv[1:2] != ["doctor"]:
            copies.refuse_shared_servers(config())
        if not STOPPED & set(sys.argv[1:2]):
            reach_running_store()
        _refuse_without_store(sys.argv[1:])
        _load_django(sys.argv[1:])
        with acting_as(command_context("".join(sys.argv[1:2]))):
            _Utility(sys.argv).execute()
    except ConfigurationError as why:
        sys.exit(f"The configuration cannot be used: {pasteable.text(why.message)}")
    except OperationalError as why:
        sys.exit(f"The database is unreachable: {why}")
    except PermissionError as why:
        if why.filename is None:
            raise
        sys.exit(
            f"{why.filename}: {why.strerror}. Check its permissions, and run this command as the"
            " store's user."
        )


def _load_django(arguments: list[str]) -> None:
    """Without garbage collection, which would take a quarter of a short command's time."""
    if apps.ready or any(one.startswith(("--settings", "--pythonpath")) for one in arguments):
        return
    gc.disable()
    try:
        if arguments and arguments[0] in catalogue.COMMANDS:
            _load_store_command(arguments[0])
        else:
            django.setup()
    finally:
        gc.freeze()
        gc.enable()


def _load_store_command(name: str) -> None:
    """The store's own commands show no admin page, and those pages import most features."""
    from objstore_site.processes.admin_app import DeferrableAdminConfig  # noqa: PLC0415

    DeferrableAdminConfig.is_deferred = settings.SETTINGS_MODULE == "objstore_site.settings"
    django.setup()
    if package := get_commands().get(name):
        importlib.import_module(f"{package}.management.commands.{name}")


def _refuse_without_store(arguments: list[str]) -> None:
    """Say where a store was looked for, instead of failing to connect to nothing."""
    asks_only = not arguments or arguments[0].startswith("-") or {"-h", "--help"} & {*arguments}
    if asks_only or arguments[0] in OFFLINE | STOPPED or config().database.url:
        return
    if arguments[0] == "cluster" and WITHOUT_DATABASE.intersection(arguments[1:2]):
        return
    if arguments[0] == "export" and "--schema" in arguments:
        return
    if arguments[0] == "keys" and arguments[1:2] in ([], ["export"], ["import"]):
        return
    django.setup()
    if arguments[0] not in get_commands():
        return  # Django reports it and suggests the closest name.
    start = f"`{pasteable.command('objstore run')}`"
    if record.is_marked(config().home):
        start = "the same server command as before"
    sys.exit(
        f"No store is running in {config().home}. Start it with {start}, or name it"
        " with --home, --config, OBJSTORE_HOME or DATABASE_URL."
    )


if __name__ == "__main__":
    main()
