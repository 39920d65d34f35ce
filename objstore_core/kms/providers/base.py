"""What a key provider does. Its library is imported on first use."""

from __future__ import annotations

from functools import cache
from importlib import import_module
from typing import Protocol

LOCAL = "local"
SECRET = "secret"
PROVIDERS = (LOCAL, SECRET, "vault", "pkcs11")


class ProviderError(Exception):
    """The message is for operators: it may name addresses and files."""


class Provider(Protocol):
    """Blocking calls that raise `ProviderError`. A reference names one version of a key."""

    def create(self, name: str) -> str:
        """Make a new version of the key, and return its reference."""

    def wrap(self, reference: str, data_key: bytes) -> str: ...

    def unwrap(self, reference: str, wrapped: str) -> bytes: ...


def destination(name: str) -> str:
    """For `objstore_core.base.io.deadline`: each provider has its own threads, and hangs alone."""
    return f"KMS provider {name}"


@cache
def provider(name: str) -> Provider:
    module: Provider = import_module(f"objstore_core.kms.providers.{name}")
    return module
