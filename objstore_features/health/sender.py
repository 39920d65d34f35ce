"""The process that runs Apprise. It reads one JSON list, and prints a line for each entry.

Apprise loads all its plugins, so no server keeps it in memory.
"""

from __future__ import annotations

import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor, as_completed
from typing import Any
from urllib.parse import urlsplit, urlunsplit

import apprise

from objstore_core.base.outbound.verification import disable_strict_mode

# Apprise waits 4 s, so a slower receiver would get the message again with every retry.
_ANSWER_WITHIN_S = 15.0
_UNKNOWN = (
    "Apprise does not accept this URL. Examples are mailtos://USER:PASSWORD@HOST?to=ADDRESS,"
    " ntfys://HOST/TOPIC and the https:// URL of a webhook."
)


def _service(url: str, *, may_read_files: bool) -> Any:
    asset = apprise.AppriseAsset(
        app_id="objstore",
        app_desc="objstore",
        app_url="",
        image_url_mask="",
        image_url_logo="",
        interpret_emojis=False,
        # A redirect turns the POST into a GET, whose success would count as a delivery.
        http_redirects=False,
        reject_path=None if may_read_files else ["/"],
    )
    service, parts = apprise.Apprise.instantiate(url, asset), urlsplit(url)
    if service is None and parts.scheme in ("http", "https"):
        # Any other web address gets JSON.
        scheme = parts.scheme.replace("http", "json")
        service = apprise.Apprise.instantiate(f"{scheme}://{parts.netloc}/", asset)
        if service is not None:  # Apprise would encode these differently, and they may be signed
            service.fullpath = urlunsplit(("", "", parts.path or "/", parts.query, ""))
    return service


def _send(service: Any, entry: dict[str, Any]) -> str:
    if not entry["message"]:
        return ""
    result = apprise.Apprise(service).notify(
        **entry["message"], body_format=apprise.NotifyFormat.TEXT, timeout=entry["timeout_s"]
    )
    reasons = dict.fromkeys(line.message for line in result.logs())
    return "" if result else " ".join(reasons) or "The service did not accept the message."


def main() -> None:
    disable_strict_mode()
    apprise.URLBase.socket_read_timeout = _ANSWER_WITHIN_S
    entries, sending = json.load(sys.stdin), {}
    threads = ThreadPoolExecutor(len(entries))
    for index, entry in enumerate(entries):
        try:
            service = _service(entry["url"], may_read_files=entry["may_read_files"])
        except ValueError:
            service = None
        if service is None:
            _report(index, "", _UNKNOWN)
        else:
            sending[threads.submit(_send, service, entry)] = index, str(service.service_name)
    for done in as_completed(sending):
        error = done.exception()
        _report(*sending[done], type(error).__name__ if error else done.result())
    os._exit(0)  # a thread that has timed out may still wait for its server


def _report(*result: object) -> None:
    os.write(sys.stdout.fileno(), json.dumps(result).encode() + b"\n")


if __name__ == "__main__":
    main()
