"""`objstore server`: translates MinIO's command line into settings, and then is `objstore run`."""

from __future__ import annotations

import argparse
import glob
import os
import re
import shlex
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from objstore_core.base import notices
from objstore_core.base.config import (
    apply_flags,
    config,
    environment,
    make_path_absolute,
    preview,
    preview_home,
)
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.base.settings.flags import read_flags
from objstore_core.base.settings.sources import CONFIG_VARIABLE, RawValue
from objstore_core.base.settings.values import path_text
from objstore_features.minio_config import brokers, variables
from objstore_site.command_line import shared_environment
from objstore_site.home import contents, location, membership, record
from objstore_site.home.directory import Home
from objstore_site.local import __main__ as local
from objstore_site.processes import listeners
from objstore_site.server import (
    config_file,
    directories,
    flags,
    free_ports,
    layout,
    minio_drives,
    sftp,
    survivors,
    volume,
)
from objstore_site.server.flags import build_parser
from objstore_site.startup.execution import require_plan
from objstore_site.startup.facts import Invocation
from objstore_site.startup.gathering import gather
from objstore_site.supervision.terminal import Terminal
from objstore_site.system.complaint import Complaint
from storage_nodes.volumes import probe
from storage_nodes.volumes.volume import Capabilities

if TYPE_CHECKING:
    from objstore_site.server.listed_hosts import ListedHost

__all__ = ["build_parser", "configure", "main"]

_ADDRESS = re.compile(r"(?:\[([0-9a-fA-F:.]+)\]|([\w.-]*)):([0-9]{1,5})", re.ASCII)
_EVERY_INTERFACE = "0.0.0.0"
# Compose files mount certificates below it, and our image runs as another user.
_MINIO_IMAGE_HOME = Path("/root")
_MINIO_DEFAULTS = {
    "OBJSTORE_S3_DEFAULT_CORS_ORIGINS": "*",
    "OBJSTORE_S3_EMPTY_PUT_WITHOUT_LENGTH": "true",
}
_MAX_NAMED = 10

# Called with the home and the drives before anything is written.
EnterVolume = Callable[[Path, Sequence[Path]], None]


def main(enter_volume: EnterVolume | None = None) -> int:
    """Run a store; what keeps it from running is one sentence and exit code 1."""
    terminal = Terminal()
    homes: list[Path] = []
    try:
        for variable in brokers.path_variables(variables.gather(environment())):
            make_path_absolute(variable)
        invocation = _configure(sys.argv[1:], environment(), terminal, enter_volume, homes)
    except Complaint as why:
        reason = str(why)
    except ConfigurationError as why:
        reason = f"The configuration cannot be used: {why.message}"
    except OSError as why:
        reason = f"{why.filename or 'The data directory'} cannot be used: {why.strerror}."
    else:
        sys.argv[1:] = map(str, invocation.drives)
        # `prepare_store` reads it too, in another directory.
        make_path_absolute("MINIO_CONFIG_ENV_FILE")
        return local.main(invocation)
    existing = filter(contents.is_home, probe.responsive(homes))
    return local.refuse(terminal, reason, next(existing, homes[0] if homes else None))


def configure(
    argv: list[str],
    inherited: Mapping[str, str],
    terminal: Terminal,
    enter_volume: EnterVolume | None = None,
) -> list[Path]:
    """Install the settings, prepare the home, and return the drives."""
    return list(_configure(argv, inherited, terminal, enter_volume, []).drives)


def _configure(
    argv: list[str],
    inherited: Mapping[str, str],
    terminal: Terminal,
    enter_volume: EnterVolume | None,
    homes: list[Path],
) -> Invocation:
    """`homes` gets the places where the home may be, so that a refusal reaches its addresses."""
    minio = variables.gather(inherited)
    arguments, ours = _parse(argv, minio)
    volumes = arguments.directories or minio.get("MINIO_VOLUMES", "").split()
    listed = _listed_host(volumes, arguments, minio, terminal)
    named = listed.directories if listed else directories.expand(volumes)
    # Not OBJSTORE_HOME: the image sets that to a directory outside the volume.
    given_home = preview_home(ours) if "OBJSTORE_HOME" in ours else None
    switch = minio_drives.enter(named, given_home, arguments, minio, is_listed=bool(listed))
    named = switch.directories
    if listed and not given_home:
        listed.directories = named
        given_home = listed.default_home(preview(ours).home)
    homes[:] = [given_home] if given_home else [*(one / contents.HOME for one in named), *named]
    home, drives = directories.layout(named, given_home)
    homes[:] = [home]
    ours["OBJSTORE_HOME"] = RawValue(path_text(home), "the directory")
    is_filtered = _apply_own_flags(ours)
    apply_flags(switch.defaults(minio))
    chosen = frozenset({*config().explicit, *variables.settings(minio)})
    apply_flags(_translate(arguments, minio) | ours)
    responsive = probe.responsive(drives)
    recorded = location.newest([home, *responsive])
    invocation = replace(_invocation(arguments, drives, recorded), chosen_settings=chosen)
    if listed:
        listed.configure(drives)
        if enter_volume is not None:
            enter_volume(home, responsive)
            enter_volume = None
        volume.prepare(Home(home), (), is_filtered=is_filtered)
        listed.enrol(drives, arguments.rejoin or "")
    facts = gather(config(), invocation)
    # What the volume allows depends on the user, which `enter_volume` may change.
    require_plan(facts.with_database(capabilities=Capabilities()) if enter_volume else facts)
    buckets, skipped = contents.survey(probe.responsive(named), home, drives)
    apply_flags(_default_buckets(minio, [*buckets, *record.pending_buckets(home)]))
    if membership.read(home) is None:  # other hosts know the ports of a cluster's host
        apply_flags(free_ports.choose(config()))
    _report_ignored(terminal, arguments, minio, skipped)
    if skipped and not (facts.present or facts.keys.are_in_home):
        _report_other_drives(terminal, probe.responsive(named))
    _report_defaults(terminal, arguments)
    if enter_volume is not None:
        enter_volume(home, responsive)
        require_plan(gather(config(), invocation))
    # Drives without their home are no new store: with its keys back, it may need DATABASE_URL.
    is_home_lost = directories.any_formatted(responsive) and not strict_paths.exists(
        config().nodes.key_file
    )
    is_home_lost = is_home_lost and not (recorded and recorded.ignores_variables)
    volume.prepare(Home(home), buckets, is_filtered=is_filtered and not is_home_lost)
    switch.save(home)
    if not drives or (arguments.erasure_coding and not facts.invocation.drives):
        layout.choose(config(), wants_erasure_coding=arguments.erasure_coding)
    return invocation


def _apply_own_flags(ours: dict[str, RawValue]) -> bool:
    """Returns whether the variables of other programs were removed first."""
    if is_filtered := shared_environment.should_filter(preview(ours)):
        shared_environment.remove_foreign()
    shared_environment.pass_on_prefixed()
    apply_flags(ours)
    ours.pop(CONFIG_VARIABLE, None)
    return is_filtered


def _invocation(
    arguments: argparse.Namespace, drives: Sequence[Path], recorded: location.Location | None
) -> Invocation:
    return Invocation(
        command="server",
        drives=tuple(drives),
        certificates=_require_certificate(arguments, recorded),
        accepted_unreadable=arguments.accept_unreadable,
        ignores_minio_changes=arguments.minio_changes == "ignore",
    )


def _listed_host(
    volumes: Sequence[str],
    arguments: argparse.Namespace,
    minio: Mapping[str, str],
    terminal: Terminal,
) -> ListedHost | None:
    """None unless the volumes are URLs. Their port is the default of --address."""
    if not any("://" in text for text in volumes):
        if arguments.rejoin:
            raise Complaint("--rejoin needs the URLs of a cluster's hosts.")
        return None
    address = arguments.address or minio.get("MINIO_ADDRESS", "")
    # By name: a single store needs nothing of what it loads.
    module = import_module("objstore_site.server.listed_hosts")
    listed: ListedHost = module.ListedHost(volumes, address, terminal)
    if listed.port and not address and "OBJSTORE_S3_PORT" not in environment():
        apply_flags({"OBJSTORE_S3_PORT": RawValue(str(listed.port), "the URLs")})
    return listed


def _parse(
    argv: list[str], minio: dict[str, str]
) -> tuple[argparse.Namespace, dict[str, RawValue]]:
    """MinIO's arguments, and our own flags for settings."""
    try:
        argv = list(flags.normalize([*shlex.split(minio.get("MINIO_OPTS", "")), *argv]))
    except ValueError as error:
        raise Complaint(f"MINIO_OPTS cannot be read: {error}.") from None
    arguments = build_parser().parse_intermixed_args(argv)
    ours, _ = read_flags(argv)
    if arguments.config and (document := config_file.read(arguments.config)):
        del ours[CONFIG_VARIABLE]
        config_file.apply(document, arguments, minio)
    elif file := minio.get("MINIO_CONFIG"):
        if not (document := config_file.read(file)):
            raise Complaint(f"MINIO_CONFIG: {file} is not a readable configuration file of MinIO.")
        config_file.apply(document, arguments, minio)
    if arguments.config_dir and not arguments.certs_dir:
        arguments.certs_dir = arguments.config_dir / "certs"
    return arguments, ours


def _translate(arguments: argparse.Namespace, minio: Mapping[str, str]) -> dict[str, RawValue]:
    """The settings for MinIO's arguments, variables and defaults."""
    given = variables.settings(minio) | _certificate(arguments.certs_dir)
    given |= _authorities(arguments.certs_dir)
    given |= _address("S3", arguments.address or minio.get("MINIO_ADDRESS"))
    given |= _address("CONSOLE", arguments.console_address or minio.get("MINIO_CONSOLE_ADDRESS"))
    if options := sftp.options(arguments.sftp):
        given |= sftp.settings(options) | _address("SFTP", options.get("address", ":8022"))
    if variables.is_off(minio.get("MINIO_BROWSER")):
        given["OBJSTORE_CONSOLE_HOST"] = RawValue("127.0.0.1", "MINIO_BROWSER")
    if arguments.interface and any(one.text == _EVERY_INTERFACE for one in given.values()):
        raise Complaint(
            "--interface is not supported, so the store would listen on every interface. Give that"
            " interface's IP address in --address and --console-address."
        )
    chosen, defaults = {*given, *config().explicit}, dict(_MINIO_DEFAULTS)
    if "OBJSTORE_S3_REGION" not in chosen:
        defaults["OBJSTORE_S3_ANY_REGION"] = "true"
    return given | {
        name: RawValue(text, name) for name, text in defaults.items() if name not in chosen
    }


def _default_buckets(minio: Mapping[str, str], found: Sequence[str]) -> dict[str, RawValue]:
    """The first mention of a bucket decides its policy."""
    lists = (config().cluster.default_buckets, minio.get("MINIO_DEFAULT_BUCKETS", ""), *found)
    entries: dict[str, str] = {}
    for entry in re.findall(r"[^,;\s]+", re.sub(r"\s*:\s*", ":", ",".join(lists))):
        entries.setdefault(entry.partition(":")[0], entry)
    return {
        "OBJSTORE_DEFAULT_BUCKETS": RawValue(",".join(entries.values()), "MINIO_DEFAULT_BUCKETS")
    }


def _report_ignored(
    terminal: Terminal,
    arguments: argparse.Namespace,
    minio: Mapping[str, str],
    skipped: Sequence[Path],
) -> None:
    for kind, names in (
        ("flags", [*flags.ignored(arguments), *sftp.ignored(arguments.sftp)]),
        ("variables", variables.ignored(minio)),
    ):
        if names:
            terminal.complain(f"These {kind} have no effect: {', '.join(names)}.")
    if skipped:
        more = ", ..." if len(skipped) > _MAX_NAMED else "."
        terminal.complain(
            "These directories are ignored, because they hold files or have no valid bucket name:"
            f" {', '.join(map(str, skipped[:_MAX_NAMED]))}{more}"
        )


def _report_other_drives(terminal: Terminal, named: Sequence[Path]) -> None:
    if found := [str(drive) for directory in named for drive in survivors.search(directory)]:
        terminal.complain(
            "This is a new store. It leaves alone the drives or backups of another store in"
            f" {', '.join(found[:_MAX_NAMED])}. To open that one, name those directories instead."
        )


def _report_defaults(terminal: Terminal, arguments: argparse.Namespace) -> None:
    home = config().home
    if arguments.certs_dir and not config().tls.cert_file:
        terminal.complain(f"{arguments.certs_dir} has no certificate, so TLS is off.")
    if not (config().cluster.access_key or membership.has_joined(home)):
        terminal.complain(
            f"MINIO_ROOT_USER is not set; the root key is in {home}/credentials.json."
        )
    if origins := config().s3.default_cors_origins:
        allowed = "any origin" if "*" in origins else ", ".join(origins)
        terminal.say(f"Buckets without CORS rules allow {allowed} (MINIO_API_CORS_ALLOW_ORIGIN).")


def _address(service: str, text: str | None) -> dict[str, RawValue]:
    prefix, values = f"OBJSTORE_{service}_", {}
    if text:
        if not (match := _ADDRESS.fullmatch(text.strip())):
            raise Complaint(f"The address {text!r} is neither HOST:PORT nor :PORT.")
        values = {"HOST": match[1] or match[2], "PORT": match[3]}
    elif f"{prefix}HOST" in config().explicit:
        return {}
    if values.get("HOST", "") in ("", "::"):
        values["HOST"] = _EVERY_INTERFACE
        if f"{prefix}DUAL_STACK" not in config().explicit:
            values["DUAL_STACK"] = "true"
    return {prefix + name: RawValue(value, text or prefix + name) for name, value in values.items()}


def _certificate(named: Path | None) -> dict[str, RawValue]:
    directory = named or _default_certificates()
    if directory is None or _has_no_files(directory):
        return {}
    files = {"CERT": directory / "public.crt", "KEY": directory / "private.key"}
    for file in files.values():
        if not os.access(file, os.R_OK):
            raise Complaint(f"TLS needs {file}, which is missing or cannot be read.")
    return {f"OBJSTORE_TLS_{kind}_FILE": RawValue(str(f), str(f)) for kind, f in files.items()}


def _require_certificate(arguments: argparse.Namespace, recorded: location.Location | None) -> str:
    """The certificate's directory. Plain HTTP must not follow from a volume that is missing."""
    if config().tls.cert_file:
        return str(arguments.certs_dir or _default_certificates() or "")
    if recorded is None:  # releases up to 0.4.0 recorded only the address
        last = listeners.read(config(), "gateway")
        former = "~/.minio/certs" if last and last.url.startswith("https:") else ""
    else:
        former = recorded.certificates
    is_expected = former and (arguments.certs_dir or former.endswith(".minio/certs"))
    if is_expected and not arguments.no_tls:
        reason = (
            f"This store has served TLS, but {arguments.certs_dir or former} has no certificate"
            " now. Mount it, or start once with `--no-tls` to serve plain HTTP."
        )
        notices.post(config().home, notices.START, notices.Notice(reason))
        raise Complaint(reason)
    return ""


def _authorities(named: Path | None) -> dict[str, RawValue]:
    """MinIO verifies brokers, directories and other services with the files in CAs."""
    homes = (Path(os.path.expanduser("~")), _MINIO_IMAGE_HOME)
    for certs in [named] if named else [home / ".minio" / "certs" for home in homes]:
        directory = certs.absolute() / "CAs"
        if not config().outbound.ca_file and glob.glob("*", root_dir=directory):
            return {"OBJSTORE_OUTBOUND_CA_FILE": RawValue(path_text(directory), str(directory))}
    return {}


def _has_no_files(directory: Path) -> bool:
    """Helm charts name a directory for certificates even when TLS is off."""
    try:
        return set(os.listdir(directory)) <= {"CAs", "lost+found"}
    except FileNotFoundError:  # a broken link means that certificates were expected
        return not any(
            strict_paths.is_symlink(path) and not strict_paths.exists(path)
            for path in (directory, *directory.parents)
        )
    except OSError:
        return False


def _default_certificates() -> Path | None:
    """The first of MinIO's directories that has a certificate, or may hide one from this user."""
    for home in (Path(os.path.expanduser("~")), _MINIO_IMAGE_HOME):
        directory = home / ".minio" / "certs"
        if any(os.path.lexists(directory / name) for name in ("public.crt", "private.key")):
            return directory
        for path in (directory.parent, directory):
            if os.path.isdir(path) and not os.access(path, os.X_OK):
                raise Complaint(
                    f"{path} may hold a certificate, but user {os.getuid()} cannot read it."
                    " Change its owner, or remove it to serve without TLS."
                )
    return None
