"""Reading the file that a command line or a variable names for an option."""

from __future__ import annotations

import re

from objstore_core.base.errors import InvalidArgument
from objstore_features.events.brokers.options import MAX_FILE_LENGTH, OPTIONS

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----")


def read_option(name: str, path: str) -> str:
    """The option's value. Errors do not quote the path, in case a secret was given instead."""
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            text = file.read(MAX_FILE_LENGTH + 1)
    except OSError as error:
        raise InvalidArgument(f"The file for {name} cannot be read: {error.strerror}.") from None
    if not text.strip() or len(text) > MAX_FILE_LENGTH:
        raise InvalidArgument(f"The file for {name} is empty or too large.")
    # One file often holds both a certificate and its key.
    if not OPTIONS[name].is_secret and (certificates := _CERTIFICATE.findall(text)):
        return "\n".join(certificates)
    return text.strip()
