"""MinIO's YAML file for `--config`. Its key `version` tells it from a file of our settings."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Any

from objstore_core.base.io import strict_paths
from objstore_core.base.settings.file import MAX_SIZE_BYTES
from objstore_site.system.complaint import Complaint

_CREDENTIALS = {"rootUser": "MINIO_ROOT_USER", "rootPassword": "MINIO_ROOT_PASSWORD"}


def read(path: str) -> dict[str, Any] | None:
    """None unless it is a readable file in MinIO's format. A pipe is left unread."""
    if not strict_paths.is_file(Path(path)):
        return None
    import yaml  # noqa: PLC0415

    try:
        with open(path, "rb") as file:
            document = yaml.load(file.read(MAX_SIZE_BYTES), Loader=yaml.BaseLoader)
    except OSError, yaml.YAMLError, RecursionError:
        return None
    is_minios = isinstance(document, dict) and document.get("version") in ("v1", "v2")
    return document if is_minios else None


def apply(document: dict[str, Any], arguments: argparse.Namespace, minio: dict[str, str]) -> None:
    """As in MinIO, the file overrides the command line, but not the root user's variables."""
    arguments.address = _text(document, "address") or arguments.address
    arguments.console_address = _text(document, "console-address") or arguments.console_address
    if certificates := _text(document, "certs-dir"):
        arguments.certs_dir = Path(certificates)
    arguments.directories = _directories(document) or arguments.directories
    options = document.get("options", ())
    if "ftp" in options:
        arguments.ftp = "on"
    if isinstance(options, dict) and isinstance(sftp := options.get("sftp"), dict):
        given = [f"{key}={text}" for key in sftp if (text := _text(sftp, key))]
        arguments.sftp = [*(arguments.sftp or ()), *given]
    if not any(name.startswith(("MINIO_ROOT_USER", "MINIO_ACCESS_KEY")) for name in minio):
        minio |= {
            name: text for key, name in _CREDENTIALS.items() if (text := _text(document, key))
        }


def _text(document: dict[str, Any], key: str) -> str:
    value = document.get(key, "")
    if not isinstance(value, str):
        raise Complaint(f"`{key}` in MinIO's configuration file must be a single value.")
    return value


def _directories(document: dict[str, Any]) -> list[str]:
    found = []
    for pool in document.get("pools", ()):
        paths = pool.get("args") if isinstance(pool, dict) else pool
        if not isinstance(paths, list) or not all(isinstance(path, str) for path in paths):
            raise Complaint("Each pool in MinIO's configuration file must list its directories.")
        found += paths
    return found
