"""The `objstore` command: dispatches to the local runner, one role, or a management command."""

from __future__ import annotations

import argparse
import gc
import importlib
import sys

from objstore_core.base.config import environment
from objstore_core.base.settings.common import common_settings_help
from objstore_core.base.settings.flags import settings_parser
from objstore_core.base.version import VERSION
from objstore_site.command_line import catalogue, shared_environment
from objstore_site.system import temporary


def main() -> int:
    """Run the command that `sys.argv` names and return its exit code."""
    parser = argparse.ArgumentParser(
        prog="objstore",
        usage="objstore COMMAND [ARGUMENT ...]",
        parents=[settings_parser()],
        add_help=False,
        allow_abbrev=False,
    )
    parser.add_argument("-h", "--help", action="store_true")
    parser.add_argument("--version", action="store_true")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    arguments = parser.parse_args()
    words = arguments.command
    if arguments.version or words[:1] == ["version"]:
        sys.stdout.write(f"objstore {VERSION}\n")
        return 0
    if arguments.help or words[:1] in ([], ["help"]):
        topic = words[1:] if words[:1] == ["help"] else words
        if text := _general_help(topic):
            sys.stdout.write(text)
            return 0
        sys.argv[1:] = words = [*topic, "--help"]
    name = words[0]
    temporary.provide()
    if name != "server":
        shared_environment.prepare_command(sys.argv[1:])
    if not catalogue.is_known(name) and not _may_have_other_apps(words):
        sys.stderr.write(f"{catalogue.overview()}\n{catalogue.unknown_command(name)}\n")
        return 1
    if name in catalogue.MODULES:
        del sys.argv[-len(words)]
    gc.disable()  # imports leave little garbage
    try:
        module = importlib.import_module(catalogue.MODULES.get(name, "objstore_site.manage"))
    finally:
        gc.enable()
    return module.main() or 0


def _general_help(topic: list[str]) -> str:
    """The help for a topic, or nothing if a command's own parser has it."""
    if topic == ["--commands"]:
        return "".join(f"{name}\n" for name in sorted(catalogue.COMMANDS))
    if topic == ["settings"]:
        parser = settings_parser()
        parser.usage = "objstore COMMAND [ARGUMENT ...] [SETTING ...]"
        parser.description = common_settings_help()
        parser.formatter_class = argparse.RawDescriptionHelpFormatter
        return parser.format_help()
    if not topic or topic[0] in catalogue.BUILT_IN or topic[0].startswith("-"):
        return catalogue.overview()
    return ""


def _may_have_other_apps(words: list[str]) -> bool:
    """A user's own Django settings can add commands."""
    module = environment().get("DJANGO_SETTINGS_MODULE", "objstore_site.settings")
    return module != "objstore_site.settings" or any(one.startswith("--settings") for one in words)
