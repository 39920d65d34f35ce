"""How a setting is written: parsers from text to value, each refusing with a sentence.

Here: sizes, numbers, ports, lists. Not here: which settings exist (`sections`).
"""

from __future__ import annotations

import math
import os
import re
from collections.abc import Callable
from fractions import Fraction
from ipaddress import ip_network
from pathlib import Path
from urllib.parse import urlsplit

from objstore_core.base.host_limits import cores, memory_bytes
from objstore_core.base.settings.scaling import shared_buffers

NEVER = 1 << 62
_DECIMAL = r"(\d{1,30}(?:\.\d{1,30})?|\.\d{1,30})"
_SIZE = re.compile(rf"{_DECIMAL}\s*(?:([kmgtp])i?)?(?:b|bytes?)?")
_DURATION_PART = re.compile(rf"{_DECIMAL}\s*([a-z]+)\s*")
_DAY_S = 86400
_UNIT_SECONDS = {
    name: Fraction(seconds)
    for names, seconds in {
        "ms msec millisecond milliseconds": "0.001",
        "s sec secs second seconds": "1",
        "m min mins minute minutes": "60",
        "h hr hrs hour hours": "3600",
        "d day days": "86400",
        "w week weeks": "604800",
    }.items()
    for name in names.split()
}


def string(raw: str) -> str:
    return raw


def whole(raw: str) -> int:
    try:
        return int(raw)
    except ValueError:
        raise ValueError("not a whole number") from None


def positive(raw: str) -> int:
    value = whole(raw)
    if value < 1:
        raise ValueError("must be at least 1")
    return value


def origin(raw: str) -> str:
    """Scheme, host and port of a URL, or nothing."""
    raw = raw.removesuffix("/")
    parts = urlsplit(raw)
    if raw and (parts.scheme not in ("http", "https") or raw != f"{parts.scheme}://{parts.netloc}"):
        raise ValueError("not of the form https://HOST")
    return raw


def port(raw: str) -> int:
    value = whole(raw)
    if not 0 <= value <= 65535:
        raise ValueError("not a port number")
    return value


def optional_port(raw: str) -> int | None:
    return port(raw or "0") or None


def token_lifetime(raw: str) -> float:
    value = number(raw)
    if not 1 <= value <= 365 * 86400:
        raise ValueError("not between a second and a year")
    return value


def count_or_half_the_cores(raw: str) -> int:
    return max(1, cores() // 2) if raw.lower() == "auto" else positive(raw)


def number(raw: str) -> float:
    try:
        value = float(raw)
    except ValueError:
        raise ValueError("not a number") from None
    if not math.isfinite(value) or value < 0:
        raise ValueError("must be 0 or more")
    return value


def positive_number(raw: str) -> float:
    value = number(raw)
    if value <= 0:
        raise ValueError("must be more than 0")
    return value


def fraction(raw: str) -> float:
    value = number(raw[:-1]) / 100 if raw.endswith("%") else number(raw)
    if value > 1:
        raise ValueError("must lie between 0 and 1")
    return value


def without_time_units(raw: str, *, unit_s: int = 1) -> str:
    """`90s` or `1m30s` as a plain number of `unit_s`; a plain number stays as it is."""
    lowered = raw.lower()
    if not lowered[-1:].isalpha():
        return raw
    parts = _DURATION_PART.findall(lowered)
    if _DURATION_PART.sub("", lowered) or any(unit not in _UNIT_SECONDS for _, unit in parts):
        raise ValueError("not a duration such as 500ms, 30s, 5m, 1h30m, 7d")
    total = Fraction(sum(Fraction(amount) * _UNIT_SECONDS[unit] for amount, unit in parts), unit_s)
    return str(total if total.denominator == 1 else float(total))


def days(raw: str) -> int:
    return positive(without_time_units(raw, unit_s=_DAY_S))


def size(raw: str) -> int:
    """`4096`, `8MB`, `8Mi`, `1.5GiB`. All units are powers of 1024, as in the AWS CLI."""
    match = _SIZE.fullmatch(raw.strip().lower())
    if match is None or ("." in match[1] and not match[2]):
        raise ValueError("not a size such as 4096, 128KiB, 8MB, 1.5GiB")
    return int(Fraction(match[1]) * 1024 ** "bkmgtp".index(match[2] or "b"))


def optional_size(raw: str) -> int | None:
    return size(raw) if raw else None


def size_within(least: str, most: str, *, step: str = "1") -> Callable[[str], int]:
    """A size within bounds, and a multiple of `step`."""

    def parse(raw: str) -> int:
        value = size(raw)
        if not size(least) <= value <= size(most) or value % size(step):
            what = f"a multiple of {step} " if size(step) > 1 else ""
            raise ValueError(f"must be {what}from {least} to {most}")
        return value

    return parse


def size_or_share_of_memory(raw: str) -> int:
    if raw.lower() != "auto":
        return size_within("16MiB", "1TiB")(raw)
    return shared_buffers(memory_bytes())


def size_or_all_memory(raw: str) -> int:
    return memory_bytes() if raw.lower() == "auto" else size_within("256MiB", "1PiB")(raw)


def size_or_never(raw: str) -> int:
    return NEVER if raw.lower() == "never" else size(raw)


def boolean(raw: str) -> bool:
    lowered = raw.lower()
    if lowered in ("1", "true", "yes", "on"):
        return True
    if lowered in ("0", "false", "no", "off", ""):
        return False
    raise ValueError("not true or false")


def boolean_or_auto(raw: str) -> bool | None:
    return None if raw.lower() in ("auto", "") else boolean(raw)


def path(raw: str) -> Path:
    if not raw:
        raise ValueError("a path is needed")
    return Path(os.path.expanduser(raw)).absolute()


def path_text(value: Path) -> str:
    """A path as a setting. A final slash keeps whitespace at its end from being stripped."""
    return f"{value}/" if str(value)[-1].isspace() else str(value)


def words(raw: str) -> tuple[str, ...]:
    return tuple(word.strip() for word in raw.split(",") if word.strip())


def secure_urls(raw: str) -> tuple[str, ...]:
    """URLs without a trailing slash. Plain HTTP is for loopback only."""
    urls = tuple(url.rstrip("/") for url in words(raw))
    for parts in map(urlsplit, urls):
        is_local = parts.scheme == "http" and parts.hostname in ("localhost", "127.0.0.1", "::1")
        if not (parts.scheme == "https" or is_local) or not parts.hostname or parts.query:
            raise ValueError("not of the form https://HOST/PATH")
    return urls


def backup_destination(raw: str) -> str:
    """`drives`, the name or dotted path of a Django storage, or an absolute directory."""
    if raw.lower() in ("drives", "filesystem", "s3", "azure", "gcs", "sftp"):
        return raw.lower()
    if raw.startswith(("/", "~")):
        return str(path(raw))
    if "." in raw and all(part.isidentifier() for part in raw.split(".")):
        return raw
    raise ValueError("not drives, an absolute path, s3, azure, gcs, sftp or a storage class")


def optional_path(raw: str) -> Path | None:
    return path(raw) if raw else None


def networks(raw: str) -> tuple[str, ...]:
    """IP addresses and CIDR networks, separated by commas or spaces."""
    return tuple(str(ip_network(word)) for word in raw.replace(",", " ").split())


def one_of(*allowed: str) -> Callable[[str], str]:
    def parse(raw: str) -> str:
        if raw.lower() not in allowed:
            raise ValueError(f"must be one of {', '.join(allowed)}")
        return raw.lower()

    return parse


def log_level(raw: str) -> str:
    return one_of("debug", "info", "warning", "error")("warning" if raw.lower() == "warn" else raw)


BY_TYPE: dict[object, Callable[[str], object]] = {
    str: string,
    int: whole,
    float: number,
    bool: boolean,
    Path: path,
    tuple[str, ...]: words,
}
