"""The doctor's check of this host's HTTPS certificate."""

from collections.abc import Iterator
from datetime import timedelta

from objstore_core.base import clock, tls
from objstore_core.base.config import Config
from objstore_site.system.findings import Finding

# The same as in the alert ObjstoreCertificateExpiring.
WARN_BEFORE = timedelta(days=14)
RENEW = "Put a new certificate and its key into tls.cert_file and tls.key_file."


def check(config: Config) -> Iterator[Finding]:
    """Raises `ConfigurationError` for files that a server would refuse."""
    tls.server_context(config.tls)
    yield from check_expiry(config)


def check_expiry(config: Config) -> Iterator[Finding]:
    if (file := config.tls.cert_file) is None:
        return
    if (expiry := tls.expires_at(file)) is None:
        yield Finding(f"The expiry date of {file} cannot be read.", RENEW, "warning")
    elif expiry <= clock.now():
        yield Finding(f"{file} expired on {expiry:%Y-%m-%d at %H:%M} UTC.", RENEW)
    elif expiry <= clock.now() + WARN_BEFORE:
        yield Finding(f"{file} expires on {expiry:%Y-%m-%d at %H:%M} UTC.", RENEW, "warning")
