"""Command-line flags for settings, shared by `objstore run`, `serve` and management commands."""

from __future__ import annotations

import argparse

from objstore_core.base.config import apply_flags, settings
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.settings.sources import (
    CONFIG_VARIABLE,
    RawValue,
    normalize_key,
    unknown_setting,
)

# Flag and the key of its setting. Secrets have no flag: command lines are visible to other users.
FLAGS = {
    "--home": "home",
    "--s3-host": "s3.host",
    "--s3-port": "s3.port",
    "--s3-workers": "s3.workers",
    "--s3-region": "s3.region",
    "--swift-port": "swift.port",
    "--sftp-port": "sftp.port",
    "--console-host": "console.host",
    "--console-port": "console.port",
    "--metrics-host": "metrics.host",
    "--metrics-port": "metrics.port",
    "--node-host": "nodes.host",
    "--node-port": "nodes.port",
    "--database-url": "database.url",
    "--redis-url": "redis.url",
    "--default-policy": "coding.default_policy",
    "--cluster-id": "cluster.id",
    "--apply": "cluster.apply",
    "--keys-on-drives": "crypto.keys_on_drives",
    "--log-level": "logs.level",
}


def settings_parser() -> argparse.ArgumentParser:
    """A parser of the settings flags alone; also a parent, to list them in a command's help."""
    parser = argparse.ArgumentParser(prog="objstore", add_help=False, allow_abbrev=False)
    group = parser.add_argument_group("settings (flags override the environment, then the file)")
    group.add_argument("--config", metavar="FILE", help="YAML file of settings.")
    docs = {setting.key: setting.doc for setting in settings()}
    for flag, key in FLAGS.items():
        group.add_argument(flag, dest=key, metavar=flag.rpartition("-")[2].upper(), help=docs[key])
    group.add_argument(
        "--set",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="Any setting, as in caches.bodies=1GiB; may be repeated.",
    )
    return parser


def consume_flags(argv: list[str]) -> list[str]:
    """Apply the settings flags, wherever they stand, and return the other arguments."""
    values, rest = read_flags(argv)
    apply_flags(values)
    return rest


def read_flags(argv: list[str]) -> tuple[dict[str, RawValue], list[str]]:
    """The settings flags by the names of their variables, and the other arguments."""
    parsed, rest = settings_parser().parse_known_args(argv)
    variables = {setting.key: setting.env for setting in settings()}
    values = {CONFIG_VARIABLE: RawValue(parsed.config or "", "--config")}
    for assignment in parsed.set:
        name, equals, text = assignment.partition("=")
        key = normalize_key(name)
        if not equals:
            raise ConfigurationError(f"--set {name}: expected KEY=VALUE")
        if key not in variables:
            raise ConfigurationError(f"--set {unknown_setting(key, variables)}")
        values[variables[key]] = RawValue(text, f"--set {key}")
    for flag, key in FLAGS.items():
        if text := getattr(parsed, key):
            values[variables[key]] = RawValue(text, flag)
    return {name: value for name, value in values.items() if value.text.strip()}, rest
