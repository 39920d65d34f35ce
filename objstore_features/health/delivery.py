"""Sends messages and heartbeats. No result contains a part of a URL."""

from __future__ import annotations

import json
import os
import re
import ssl
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

import certifi
import urllib3

from objstore_core.base.config import environment
from objstore_core.base.io import linux
from objstore_core.base.isolation import python_command
from objstore_core.base.outbound import for_urllib3, policy
from objstore_features.health.addresses import Address
from objstore_features.health.messages import Message

TIMEOUT_S, _START_WITHIN_S, _PING_TIMEOUT_S = 20, 40, 10
_URL_PART = re.compile(r"[^/:@?&=,#]{4,}")


class Result(NamedTuple):
    """`error` is empty after a success. `service` is Apprise's name for it."""

    service: str = ""
    error: str = ""


def send(batch: Sequence[tuple[Address, Message | None]]) -> list[Result]:
    """Send all at once. Without a message, an address is only parsed."""
    entries = [
        {
            "url": address.url,
            # Whoever can save an address must not be able to send this host's files to it.
            "may_read_files": not address.is_saved,
            "message": message and asdict(message),
            "timeout_s": TIMEOUT_S,
        }
        for address, message in batch
    ]
    output, failure = b"", "No answer came in time."
    try:
        if batch:
            done = _run(json.dumps(entries).encode(), [address.url for address, _ in batch])
            output = done.stdout
            failure = (
                "Apprise failed. " + done.stderr.decode(errors="replace").strip().split("\n")[-1]
            )
    except subprocess.TimeoutExpired as expired:
        output = expired.stdout or b""
    except OSError as error:
        failure = str(error)
    found = {index: Result(*rest) for index, *rest in map(json.loads, output.splitlines())}
    results = (found.get(index, Result(error=failure)) for index in range(len(batch)))
    return [
        Result(service, address.error or _redacted(error, address.url))
        for (address, _), (service, error) in zip(batch, results, strict=True)
    ]


def ping(address: Address) -> str:
    """Request a heartbeat URL. Returns why that failed, if it did."""
    if error := address.error or heartbeat_error(address.url):
        return error
    login = unquote(urlsplit(address.url).netloc.rpartition("@")[0])
    try:
        with for_urllib3.pool_for(address.url, deadline_s=_PING_TIMEOUT_S) as pool:
            headers = urllib3.make_headers(basic_auth=login or None)
            answer = pool.request("GET", address.url, headers=headers, preload_content=False)
            answer.close()
    except (urllib3.exceptions.HTTPError, OSError, ValueError) as failure:
        return f"The request failed with {type(failure).__name__}."
    return "" if answer.status // 100 == 2 else f"The answer had status {answer.status}."


def heartbeat_error(url: str) -> str:
    """Why this is no heartbeat URL; empty if it is one."""
    with suppress(ValueError):
        parts = urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname and parts.port != 0:
            return ""
    return "A heartbeat needs an http:// or https:// URL."


def _run(request: bytes, urls: list[str]) -> subprocess.CompletedProcess[bytes]:
    """The variables make Apprise follow the outbound policy. No disk needs to take a write."""
    variables = environment()
    exceptions = (variables.get("no_proxy"), variables.get("NO_PROXY"), *map(_direct_host, urls))
    variables["no_proxy"] = ",".join(dict.fromkeys(filter(None, exceptions)))
    system = variables.get("REQUESTS_CA_BUNDLE") or ssl.get_default_verify_paths().cafile
    with os.fdopen(linux.memory_file("authorities"), "wb", buffering=0) as bundle:
        for file in (Path(system or certifi.where()), *policy.authority_files()):
            with suppress(OSError):  # an unreadable file may be the problem to report
                bundle.write(file.read_bytes() + b"\n")
        path = f"/proc/self/fd/{bundle.fileno()}"
        return subprocess.run(
            python_command("objstore_features.health.sender"),
            input=request,
            env=variables | {"REQUESTS_CA_BUNDLE": path, "SSL_CERT_FILE": path},
            pass_fds=[bundle.fileno()],
            capture_output=True,
            timeout=_START_WITHIN_S + TIMEOUT_S,
            check=False,
        )


def _direct_host(url: str) -> str | None:
    with suppress(ValueError, policy.BadSetting):
        parts = urlsplit(url)
        scheme = "https" if parts.scheme.endswith("s") else "http"
        if policy.proxy_for(f"{scheme}://{parts.netloc}") is None:
            return parts.hostname
    return None


def _redacted(text: str, url: str) -> str:
    parts = _URL_PART.findall(url.partition("://")[2])
    for part in sorted({*parts, *map(unquote, parts)}, key=len, reverse=True):
        text = re.sub(rf"(?<![A-Za-z]){re.escape(part)}(?![A-Za-z])", "***", text)
    return text[:500]
