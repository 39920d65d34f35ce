"""The files of a trail, as docs/formats/audit.md specifies them."""

from __future__ import annotations

import json
import re
from hashlib import sha256
from typing import Any

VERSION = 1
MAX_FILE_BYTES = 16 << 20
NAME = re.compile(r"([0-9a-f]{32})/([0-9]{16})\.jsonl")
_LINE = re.compile(rb'\{"hash":"([0-9a-f]{64})","record":(\{.*\})\}\n')


def file_name(chain: str, first_number: int) -> str:
    """Within the trail's folder."""
    return f"{chain}/{first_number:016}.jsonl"


def encode(record: dict[str, Any]) -> tuple[str, str]:
    """The record's hash and its line."""
    text = json.dumps(record, sort_keys=True, separators=(",", ":"))
    digest = sha256(text.encode()).hexdigest()
    return digest, f'{{"hash":"{digest}","record":{text}}}\n'


def decode(line: bytes) -> tuple[str, dict[str, Any]]:
    """A line's hash and its record. `ValueError` says what is wrong with it."""
    match = _LINE.fullmatch(line)
    if match is None or sha256(match[2]).hexdigest() != match[1].decode():
        raise ValueError("it does not match its hash")
    record = json.loads(match[2])
    if record.get("format") != VERSION:
        raise ValueError("this release does not know its format")
    if not (isinstance(record.get("number"), int) and isinstance(record.get("time"), str)):
        raise ValueError("it has no number or time")
    return match[1].decode(), record
