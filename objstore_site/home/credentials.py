"""`credentials.json`: the first key and the admin's password, readable by the owner alone.

And Django's secret key, a file beside it.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Mapping
from pathlib import Path

from objstore_core.base.config import Config
from objstore_core.base.io import damaged_files, strict_paths
from objstore_core.base.io.files import create_durably, replace_durably
from objstore_site.running import reachable


def make_secret_key(config: Config) -> None:
    """Django's own key, if no usable one exists: sessions of the console survive a restart."""
    file = config.console.secret_key_file
    if not strict_paths.exists(file):
        create_durably(file, secrets.token_urlsafe(48) + "\n")
    elif not (damaged_files.read_text(file) or "").strip():
        damaged_files.renew(file, secrets.token_urlsafe(48) + "\n")


def endpoint(config: Config) -> str:
    """The public S3 URL, or else the URL for clients on this machine."""
    scheme = "https" if config.tls.cert_file else "http"
    return config.s3.url or f"{scheme}://{reachable(config.s3.host)}:{config.s3.port}"


def read(file: Path) -> dict[str, str]:
    """What was written last; empty when there is nothing to rely on."""
    found = damaged_files.json_object(damaged_files.read_text(file))
    return {str(name): str(value) for name, value in found.items()}


def write(file: Path, values: Mapping[str, str]) -> None:
    """Replace the file as a whole."""
    store = damaged_files.renew if damaged_files.is_damaged_json(file) else replace_durably
    store(file, json.dumps(values, indent=2) + "\n")
