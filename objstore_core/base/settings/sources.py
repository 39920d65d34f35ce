"""Merges the environment and the configuration file into one text value per setting."""

from __future__ import annotations

import difflib
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from objstore_core.base.settings.unprefixed import PASS_PREFIX

CONFIG_VARIABLE = "OBJSTORE_CONFIG"
# These take precedence over the unprefixed names, which an application may use too.
PREFIXED = {"OBJSTORE_DATABASE_URL": "DATABASE_URL", "OBJSTORE_REDIS_URL": "REDIS_URL"}
# An empty variable is an unset one, except for these: deployments rely on it meaning "false",
# "no names" or "every interface".
EMPTY_IS_A_VALUE = (
    "OBJSTORE_S3_ACCESS_LOG",
    "OBJSTORE_NODES_DESCRIPTORS",
    "OBJSTORE_CODING_FAST_PATH",
    "OBJSTORE_S3_DOMAINS",
    "OBJSTORE_CONSOLE_ALLOWED_HOSTS",
    "OBJSTORE_S3_HOST",
    "OBJSTORE_CONSOLE_HOST",
    "OBJSTORE_METRICS_HOST",
    "OBJSTORE_NODES_HOST",
)
_MAX_PROBLEMS = 20
# What Kubernetes sets in every pod for a service called `objstore` or `objstore-ANYTHING`.
_SERVICE_LINK = re.compile(
    r"\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT=(tcp|udp|sctp)://"
    r"|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?=)"
)


@dataclass(frozen=True)
class Setting:
    """The declaration of one setting."""

    section: str
    name: str
    env: str
    default: str
    doc: str
    value_type: object

    @property
    def key(self) -> str:
        """Its name in the configuration file and for `--set`."""
        return f"{self.section}.{self.name}" if self.section else self.name


@dataclass(frozen=True)
class RawValue:
    """A setting's text, and where the user wrote it, for error messages."""

    text: str
    origin: str


def merge_sources(
    settings: Sequence[Setting],
    env: Mapping[str, str],
    flags: Mapping[str, RawValue],
    problems: list[str],
) -> dict[str, RawValue]:
    """What was set, by variable name: flags over environment over file. Appends to `problems`."""
    known = {setting.env for setting in settings} | {CONFIG_VARIABLE, *PREFIXED}
    values = {}
    for name, text in sorted(env.items()):
        if is_service_link(name, text) or name.startswith(PASS_PREFIX):
            continue
        if name not in known:
            if name.startswith("OBJSTORE_"):
                problems.append(unknown_setting(name, known))
        elif text.strip() or name in EMPTY_IS_A_VALUE:
            values[name] = RawValue(text, name)
    values |= {plain: values.pop(name) for name, plain in PREFIXED.items() if name in values}
    values.update(flags)
    if file := values.pop(CONFIG_VARIABLE, None):
        path = Path(os.path.expanduser(file.text.strip())).absolute()
        return _file_values(path, settings, problems) | values
    return values


def is_service_link(name: str, text: str) -> bool:
    """Whether Kubernetes set this variable to describe a service."""
    return _SERVICE_LINK.match(f"{name}={text}") is not None


def normalize_key(key: str) -> str:
    """`S3.Access-Log` is `s3.access_log`."""
    return key.strip().lower().replace("-", "_")


def unknown_setting(name: str, known: Iterable[str]) -> str:
    """The message for a misspelled name."""
    closest = difflib.get_close_matches(name[:80], list(known), n=1, cutoff=0.7)
    return f"{name[:80]}: no such setting" + (f" (did you mean {closest[0]}?)" if closest else "")


def _file_values(
    path: Path, settings: Sequence[Setting], problems: list[str]
) -> dict[str, RawValue]:
    from objstore_core.base.settings.file import read_entries  # noqa: PLC0415  it loads PyYAML

    by_key = {setting.key: setting for setting in settings}
    sections = {setting.section for setting in settings}
    values: dict[str, RawValue] = {}
    for entry in read_entries(path):
        if len(problems) >= _MAX_PROBLEMS:
            break
        key, value, place = normalize_key(entry.key), entry.value, f"{path}, line {entry.line}"
        setting, origin = by_key.get(key), f"{place}: {key}"
        if key in sections:
            if value is not None:
                problems.append(f"{origin} is a section; put `name: value` lines below it")
        elif setting is None:
            problems.append(f"{place}: {unknown_setting(key, by_key)}")
        elif setting.env in values:
            problems.append(f"{origin} is set twice")
        elif isinstance(value, list):
            if setting.value_type == tuple[str, ...]:
                values[setting.env] = RawValue(",".join(value), origin)
            else:
                problems.append(f"{origin} takes one value, not a list")
        elif value is not None:
            is_path = setting.value_type in (Path, Path | None)
            if is_path and value.strip() and not value.startswith(("~", "$home")):
                value = str(path.parent / value)
            values[setting.env] = RawValue(value, origin)
    return values
